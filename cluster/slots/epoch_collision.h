// Two primaries must not keep the same config epoch, so the one with the smaller ID raises its own. That is dangerous
// for a primary that was replaced without knowing it: with an epoch above its successor's, it would take the slots
// back. This class decides when it is safe.
#pragma once

#include "cluster/membership/view.h"
#include "cluster/voting/lease.h"

namespace tessera::cluster {

class EpochCollision {
 public:
  EpochCollision(const ClusterView& view, const Lease& lease) : view_(view), lease_(lease) {}

  // For each message of another node.
  bool ShouldRaiseEpoch(const NodeView& other, bool joined_recently);
  // An UPDATE has named a newer owner of this node's slots that is not in the node table.
  void OnUnknownSuccessor() { superseded_ms_ = view_.now; }
  // A majority must answer pings from this instant on. 0 if there is no collision.
  Millis AnswersNeededSinceMs() const;

 private:
  const ClusterView& view_;
  const Lease& lease_;
  // The last collision, and when it was first seen.
  NodeId other_;
  Epoch epoch_ = 0;
  Millis seen_ms_ = 0;
  Millis superseded_ms_ = 0;
};

}  // namespace tessera::cluster
