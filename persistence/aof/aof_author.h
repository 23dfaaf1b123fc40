// The annotation that names the server which has logged the next command, if two servers share an AOF.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fmt/format.h"
#include "protocol/number.h"

namespace tessera::persistence {

struct AofAuthor {
  static constexpr std::string_view kMark = "#BY:";

  // `line` has its line end.
  static std::optional<AofAuthor> Parse(std::string_view line) {
    if (!line.starts_with(kMark)) return std::nullopt;
    const std::string_view text = line.substr(kMark.size(), line.find('\r') - kMark.size());
    const size_t comma = text.find(',');
    const std::optional<int64_t> id = protocol::ParseInt64(text.substr(0, comma));
    if (!id) return std::nullopt;
    return AofAuthor{*id,
                     comma == std::string_view::npos ? std::nullopt : protocol::ParseInt64(text.substr(comma + 1))};
  }
  std::string Line() const {
    return idle_ms ? fmt::format("{}{},{}\r\n", kMark, id, *idle_ms) : fmt::format("{}{}\r\n", kMark, id);
  }

  int64_t id = 0;  // of the process
  // The Unix time, if the server has taken no write since the other one's last. A removal is then an expiration.
  std::optional<int64_t> idle_ms;
};

}  // namespace tessera::persistence
