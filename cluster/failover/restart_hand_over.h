// A primary that restarts hands its slots over while it still loads its files, so the outage does not grow with the
// data.
//
//   1. The shell reads where the files end, without loading them (FilesEndFound).
//   2. The primary waits for its replicas' reports and for a majority. It then sends MFSTART to the best replica.
//   3. Unless that replica has more than the files, it requests their end (RequestMissingEnd). That also shows whether
//      both have the same history: the files may be a backup, or another server's.
//   4. The replica holds an election with FORCEACK. It gives up as soon as it sees that the load has ended.
//
// No timeout has to pass, because the new process shows that the old one has ended. A clone shows no such thing. So a
// process that may be a clone first waits until the original's lease has ended.
//
// If no replica takes over, the primary compares itself after the load, as described in copies/restart.h. If the
// replica stays silent, the primary resumes with a new config epoch, which outranks a win that the replica has only
// saved.
#pragma once

#include <optional>

#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/sync/in_sync.h"
#include "cluster/voting/lease.h"

namespace tessera::cluster {

class RestartHandOver {
 public:
  RestartHandOver(const ClusterView& view, const Lease& lease, const InSync& in_sync)
      : view_(view), lease_(lease), in_sync_(in_sync) {}

  // After each event of a primary that loads files with a known end.
  Decisions Advance(bool may_be_clone);
  bool HasAsked(const NodeView& replica) const { return replica.id == asked_; }
  // After the load: the replica that was asked, for as long as it may still win. It would discard all later writes.
  const NodeView* PendingReplica(Millis loaded_ms) const;
  // That replica has not answered since the load, so it may have saved a win that no other node knows of.
  bool MayHaveWonUnseen(Millis loaded_ms) const;

 private:
  bool MayTakeOver(const NodeView& node) const;
  Decisions AwaitLastWrites();
  const NodeView* BestReplica() const;
  bool HasOriginalLostLease();

  const ClusterView& view_;
  const Lease& lease_;
  const InSync& in_sync_;
  NodeId asked_;  // only one replica is ever asked, so that no second winner replaces the first
  Millis asked_ms_ = 0, next_ping_ms_ = 0;
  std::optional<Millis> accepted_ms_;  // since when the original can reach no majority
};

}  // namespace tessera::cluster
