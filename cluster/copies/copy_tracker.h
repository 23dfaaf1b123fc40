// Whether a replica has caught up with its primary (base/copy.h), across restarts too. Values only.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "cluster/base/copy.h"

namespace tessera::cluster {

// Functions that return a bool report whether SavedText() has changed.
class CopyTracker {
 public:
  CopyState state() const { return state_; }

  void OnPromoted() { *this = CopyTracker(CopyState::kCurrent); }
  void OnNewPrimary(Millis now);
  void OnNewShard() { state_ = CopyState::kForeign; }
  // At the start. `offset`: where the files end, if they say.
  bool OnFilesLoaded(std::optional<ReplicationOffset> offset);
  // The primary had `offset` when it answered a ping that was sent at `asked_ms`.
  void OnPrimaryOffset(Millis asked_ms, ReplicationOffset offset);
  bool NeedsPrimaryOffset() const;

  struct Progress {
    bool link_up;
    Millis last_io_ms;
    bool resumed;  // by a partial resynchronisation
    ReplicationOffset offset, data_offset;
  };
  // Of the replication link to the current primary.
  bool OnProgress(const Progress& progress);

  // For nodes.conf: "foreign", "behind", or the offset that the files must reach to count as caught up. Empty for 0.
  std::string SavedText() const;
  bool Parse(std::string_view text);

  explicit CopyTracker(CopyState state = CopyState::kRestored) : state_(state) {}

 private:
  CopyState state_;
  Millis following_since_ms_ = 0;
  std::optional<ReplicationOffset> primary_offset_;
  ReplicationOffset caught_up_at_ = 0;
};

}  // namespace tessera::cluster
