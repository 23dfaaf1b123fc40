#include "server/durability/position_recorder.h"

#include <algorithm>

#include "persistence/aof/aof_position.h"
#include "protocol/request_writer.h"

namespace tessera {

void PositionRecorder::OnNewHistory() {
  // Once a file names a history, it must be kept up to date.
  enabled_ |= is_wanted_();
  if (!enabled_) return;
  // A primary's stream selects its database again. A replica's stream continues in the one that is selected.
  if (stream_.following() && stream_.selected_db() >= 0) {
    add_(protocol::EncodeCommand({"SELECT", std::to_string(stream_.selected_db())}));
  }
  RecordPosition();
  wants_checksum_ = true;
}

void PositionRecorder::BeforeStreamCommands(std::string_view commands, int64_t end_offset) {
  if (!enabled_) return;
  const int64_t begin = end_offset - static_cast<int64_t>(commands.size());
  if (begin != counted_offset_) add_(persistence::AofOffsetLine(begin));
  if (commands.starts_with("*2\r\n$6\r\nSELECT")) add_(persistence::kAofStreamSelectLine);
  counted_offset_ = end_offset;
}

void PositionRecorder::BeforeLocalCommands() {
  if (enabled_) add_(persistence::AofHistoryLine({}, 0));
}

void PositionRecorder::AfterLocalCommands() {
  if (enabled_) RecordPosition();
}

bool PositionRecorder::CatchUp(int64_t max_bytes) {
  if (!enabled_ || server_state_.known_as().empty()) return false;
  // A restarted primary looks for its position near the end of the file (files_end.h).
  constexpr int64_t kPositionEveryBytes = 1 << 20;
  const bool is_far_back = counted_offset_ - history_offset_ > kPositionEveryBytes;
  if (!is_far_back && stream_.offset() - std::max(counted_offset_, history_offset_) <= max_bytes) return false;
  RecordPosition();
  return true;
}

void PositionRecorder::RecordPosition() {
  counted_offset_ = stream_.data_offset();
  history_offset_ = stream_.offset();
  // If a crash cuts the file between the lines, the new offset must not be paired with the old id.
  add_(persistence::AofHistoryLine({}, 0));
  add_(persistence::AofOffsetLine(counted_offset_));
  const std::string_view id = server_state_.known_as();
  if (!id.empty()) add_(persistence::AofHistoryLine(id, history_offset_));
}

}  // namespace tessera
