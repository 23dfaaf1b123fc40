// A replica of a primary with replicas to spare moves to a primary that has lost its last one. All replicas decide
// alike, without any messages: of the primaries with the most working replicas, the replica with the smallest ID moves.
// A replica stays if its shard would refuse writes without it.
#pragma once

#include <map>

#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/sync/in_sync.h"

namespace tessera::cluster {

class ReplicaMigration {
 public:
  ReplicaMigration(const ClusterView& view, const InSync& in_sync) : view_(view), in_sync_(in_sync) {}

  // On a replica.
  Decisions OnTick();

 private:
  const ClusterView& view_;
  const InSync& in_sync_;
  std::map<NodeId, Millis> orphaned_since_ms_;
  Millis next_check_ms_ = 0;
};

}  // namespace tessera::cluster
