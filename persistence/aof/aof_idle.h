// The annotation for a command that a server logs while only another server in its directory takes writes. Such a
// command can only stem from an expiration, which the other server may have put off.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fmt/format.h"
#include "protocol/number.h"

namespace tessera::persistence {

inline constexpr std::string_view kAofIdleMark = "#IDLE:";

// It applies to the next command.
inline std::string AofIdleLine(int64_t unix_ms) { return fmt::format("{}{}\r\n", kAofIdleMark, unix_ms); }

// `line` has its line end.
inline std::optional<int64_t> ParseAofIdleLine(std::string_view line) {
  if (!line.starts_with(kAofIdleMark)) return std::nullopt;
  return protocol::ParseInt64(line.substr(kAofIdleMark.size(), line.find('\r') - kAofIdleMark.size()));
}

}  // namespace tessera::persistence
