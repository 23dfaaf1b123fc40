// The end of the replication stream as the AOF holds it, collected while the AOF is loaded. A restarted node rebuilds
// its backlog from it, for replicas that had not received the last writes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/args.h"
#include "protocol/request_writer.h"

namespace tessera {

struct RecentCommands {
  // Whole commands that were consecutive in the stream. The stream changed no data between two runs.
  struct Run {
    int64_t offset;
    std::string bytes;
    int64_t end() const { return offset + static_cast<int64_t>(bytes.size()); }
  };
  static constexpr size_t kRunBytes = 4 << 10;  // a run ends after this, so that the backlog can be trimmed in steps

  // `offset` is missing for a command that was not part of the stream.
  void Add(std::span<const std::string_view> command, std::optional<int64_t> offset) {
    if (!offset) {
      // It may stand for changes of the stream, such as the commands of a transaction that did not fail.
      if (!protocol::EqualsIgnoreCase(command[0], "SELECT")) runs.clear();
      return;
    }
    if (runs.empty() || runs.back().end() != *offset || runs.back().bytes.size() >= kRunBytes)
      runs.push_back({*offset, {}});
    protocol::AppendCommand(command, &runs.back().bytes);
  }

  std::deque<Run> runs;
};

}  // namespace tessera
