#include "cluster/copies/copy_tracker.h"

#include <algorithm>
#include <charconv>

namespace tessera::cluster {

void CopyTracker::OnNewPrimary(Millis now) {
  if (state_ != CopyState::kForeign) state_ = CopyState::kBehind;
  following_since_ms_ = now;
  primary_offset_.reset();
}

bool CopyTracker::OnFilesLoaded(std::optional<ReplicationOffset> offset) {
  if (state_ != CopyState::kRestored || offset.value_or(0) >= caught_up_at_) return false;
  state_ = CopyState::kBehind;
  return true;
}

void CopyTracker::OnPrimaryOffset(Millis asked_ms, ReplicationOffset offset) {
  // Every answer is a valid goal. A later one is smaller if the primary has restarted with less.
  if (asked_ms != 0 && asked_ms >= following_since_ms_)
    primary_offset_ = std::min(offset, primary_offset_.value_or(offset));
}

bool CopyTracker::NeedsPrimaryOffset() const {
  return (state_ == CopyState::kForeign || state_ == CopyState::kBehind) && !primary_offset_;
}

bool CopyTracker::OnProgress(const Progress& progress) {
  const bool synchronised_fully = !progress.resumed && progress.last_io_ms != 0;
  if (!progress.link_up && !synchronised_fully && progress.last_io_ms <= following_since_ms_) return false;
  if (state_ == CopyState::kRestored || state_ == CopyState::kCurrent) {
    state_ = CopyState::kCurrent;
    if (progress.data_offset >= caught_up_at_) return false;
  } else if (progress.resumed && (!primary_offset_ || progress.offset < *primary_offset_)) {
    return false;
  }
  state_ = CopyState::kCurrent;
  caught_up_at_ = progress.data_offset;
  return true;
}

std::string CopyTracker::SavedText() const {
  if (state_ == CopyState::kForeign) return "foreign";
  if (state_ == CopyState::kBehind) return "behind";
  return caught_up_at_ == 0 ? "" : std::to_string(caught_up_at_);
}

bool CopyTracker::Parse(std::string_view text) {
  if (text == "foreign" || text == "behind") {
    state_ = text == "foreign" ? CopyState::kForeign : CopyState::kBehind;
    return true;
  }
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), caught_up_at_);
  return error == std::errc() && end == text.data() + text.size() && caught_up_at_ >= 0;
}

}  // namespace tessera::cluster
