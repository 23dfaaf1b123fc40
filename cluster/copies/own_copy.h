// This node's copy of its shard's data (base/copy.h). The class follows the state of replication, and reports changes
// to the other nodes of the shard.
//
// A replica that cannot apply its primary's data counts as behind, so it does not stand for election. On the bus
// it keeps its state: its offset belongs to the primary's history, and still counts if that primary restarts with less.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "cluster/copies/copy_tracker.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"

namespace tessera::cluster {

class OwnCopy {
 public:
  explicit OwnCopy(const ClusterView& view) : view_(view) {}

  // As the bus reports it.
  Copy Current() const;
  // The state of the last complete dataset, even while another one is being loaded.
  CopyState state() const { return has_stopped() ? CopyState::kBehind : tracker_.state(); }

  void OnPromoted();
  struct FormerRole {
    bool was_primary = false;
    bool handed_over = false;    // this node has paused its writes for a manual failover to the successor
    bool offered_files = false;  // it has restarted, and has asked the successor to take over
  };
  void OnNewPrimary(const NodeView& successor, FormerRole former);
  // A new primary can fail before any replica has caught up with it. A copy that was equal to the primary's at the
  // failover may then succeed it, unless another replica may have more. Returns the time from which that copy ages.
  std::optional<Millis> StillEqualTo(const NodeView& failed, std::optional<ReplicationOffset> settled_offset) const;
  void OnNewShard();
  // `offset`: where the files end, if they say.
  Decisions OnFilesLoaded(std::optional<ReplicationOffset> offset);
  Decisions OnReplicationStatus();
  // A replica needs its primary's offset to know when it has caught up.
  Decisions RequestPrimaryOffset() const;
  void OnPrimaryOffset(Millis asked_ms, ReplicationOffset offset) { tracker_.OnPrimaryOffset(asked_ms, offset); }
  // After the core has stored Current() in this node's entry.
  Decisions ReportChange(const Copy& before) const;

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  // Writes of the primary that this replica has missed since it could not apply one.
  struct Gap {
    ReplicationOffset end;
    Millis since_ms;
    bool was_loading = false;
  };

  Decisions WatchGap(const NodeView& followed);
  bool HasClosed(const Gap& gap, const NodeView& followed) const;
  bool has_stopped() const { return gap_.has_value(); }
  const NodeView* primary() const { return IsReplica(view_.me()) ? view_.nodes.PrimaryOf(view_.me()) : nullptr; }

  const ClusterView& view_;
  CopyTracker tracker_;
  std::optional<Gap> gap_;  // only of a copy that had caught up
  // While the copy is foreign: this node brought no other shard's data, so any data in its files is this shard's.
  bool joined_clean_ = false;
  // The failover to this node's primary, if both had the same data then. It is not saved.
  struct EqualStart {
    Millis at_ms;
    ReplicationOffset offset;
    bool was_primary;
  };
  std::optional<EqualStart> equal_;
};

}  // namespace tessera::cluster
