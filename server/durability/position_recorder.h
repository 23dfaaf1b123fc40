// Writes the lines that record the AOF's position in the replication stream (persistence/aof/aof_position.h), so that
// a restarted node can continue by a partial resynchronisation. Loop thread.
//
// PING, PUBLISH and the like advance the offset without being logged. The next logged command is therefore preceded by
// its offset. Nothing is written for each of them: a log that ends earlier in the stream still holds the same data.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "server/execution/server_state.h"
#include "server/execution/stream.h"

namespace tessera {

class PositionRecorder {
 public:
  // `add` appends to the file. Nothing is written until `is_wanted` has returned true.
  PositionRecorder(std::function<void(std::string_view)> add, const ReplicationStream& stream,
                   const ServerState& server_state, std::function<bool()> is_wanted)
      : add_(std::move(add)), stream_(stream), server_state_(server_state), is_wanted_(std::move(is_wanted)) {}

  // A file starts, or the replication id or the offset has changed.
  void OnNewHistory();
  // Call before logging `commands` of the stream, which end at `end_offset`.
  void BeforeStreamCommands(std::string_view commands, int64_t end_offset);
  // Call around logging commands that are not part of the stream.
  void BeforeLocalCommands();
  void AfterLocalCommands();
  // Records the current offset if more than `max_bytes` of the stream are not accounted for, and after each megabyte
  // of commands. Returns whether it did.
  bool CatchUp(int64_t max_bytes);
  // True once after OnNewHistory. A file without a checksum line counts as edited, and its history is not trusted.
  bool TakeChecksumRequest() { return std::exchange(wants_checksum_, false); }

 private:
  void RecordPosition();

  const std::function<void(std::string_view)> add_;
  const ReplicationStream& stream_;
  const ServerState& server_state_;
  const std::function<bool()> is_wanted_;
  bool enabled_ = false;
  bool wants_checksum_ = false;
  int64_t counted_offset_ = 0;  // the offset that a reader reaches by adding up the commands
  int64_t history_offset_ = 0;  // in the last #HISTORY line
};

}  // namespace tessera
