// A primary whose disk fails or hangs acknowledges no writes, but it still responds on the bus, so no node suspects it.
// After one node timeout it therefore asks a replica to take over by a manual failover (manual_failover.h), and stays
// as a replica.
//
// A replica whose own disk has failed or been slow recently is not asked. Such a disk can look healthy for a while, for
// example when nothing is written to it. Without this rule the role would circle through a shard whose disks are all
// alike. A replica that was only slow is asked once the primary's disk has turned out to be much worse.
//
// This class only decides when to ask, and whom. The manual failover provides the safety.
#pragma once

#include <map>
#include <set>

#include "cluster/membership/quorum.h"

namespace tessera::cluster {

class DiskFailover {
 public:
  // A node is not asked for this many node timeouts after its disk was last seen failing or slow.
  static constexpr int kDistrustTimeouts = 10;
  // A disk that has made a write wait for this many node timeouts is worse than a slow one.
  static constexpr int kHungTimeouts = 3;

  // Call on every tick, in any role. `nodes` includes `me`. `disk_wait_ms`: see ReplicationStatus.
  void Observe(Millis now, Millis node_timeout_ms, const NodeView& me, NodeSpan nodes, Millis disk_wait_ms = 0);
  // The replica to ask now, or null. A replica that does not take over is followed by the next best one.
  const NodeView* NextSuccessor(Millis now, Millis node_timeout_ms, const NodeView& me, NodeSpan nodes);

 private:
  bool IsEligible(const NodeView& node, const NodeView& me) const;

  Millis next_request_ms_ = 0;  // 0 unless this node is a primary with a failing disk
  std::set<NodeId> asked_;      // in the current round
  bool disk_hangs_ = false;
  std::map<NodeId, Millis> failing_until_ms_, slow_until_ms_;
};

}  // namespace tessera::cluster
