// A primary whose disk fails refuses writes, but it still responds on the bus, so no node suspects it. After one node
// timeout it therefore asks a replica to take over by a manual failover (manual_failover.h), and stays as a replica.
//
// A replica whose own disk has failed recently is not asked. A failing disk can look healthy for a while, for example
// when nothing is written to it. Without this rule the role would circle through a shard whose disks all fail.
//
// This class only decides when to ask, and whom. The manual failover provides the safety.
#pragma once

#include <map>
#include <set>

#include "cluster/membership/quorum.h"

namespace tessera::cluster {

class DiskFailover {
 public:
  // A node is not asked for this many node timeouts after its disk was last seen failing.
  static constexpr int kDistrustTimeouts = 10;

  // Call on every tick, in any role. `nodes` includes `me`.
  void Observe(Millis now, Millis node_timeout_ms, const NodeView& me, NodeSpan nodes);
  // The replica to ask now, or null. A replica that does not take over is followed by the next best one.
  const NodeView* NextSuccessor(Millis now, Millis node_timeout_ms, const NodeView& me, NodeSpan nodes);

 private:
  bool IsEligible(const NodeView& node, const NodeView& me) const;

  Millis next_request_ms_ = 0;  // 0 unless this node is a primary with a failing disk
  std::set<NodeId> asked_;      // in the current round
  std::map<NodeId, Millis> distrusted_until_ms_;
};

}  // namespace tessera::cluster
