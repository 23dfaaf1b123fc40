// Holds back replies to writes while this primary may have been replaced (cluster/voting/lease.h). Loop thread.
//
// A process can stall for longer than its peers wait for it. Usually its clock then shows that the lease has ended. The
// clock of a virtual machine that was paused or restored does not. Then the only sign is that the other nodes have
// closed their links, and this sign waits in the sockets of the bus.
//
// So each loop iteration reads the bus before it reads from clients. At its end, the node sends the new writes to its
// replicas, reads the bus again, and only then replies. If it stalled after the first of these steps, its successor has
// the writes. If it stalled earlier, the second step shows that, and no reply leaves until the doubt has ended.
//
// One case remains: the network may be slower to resume than the process, or reach clients but not the other nodes. The
// node may then acknowledge writes for at most one node timeout, by its own clock.
#pragma once

#include <cstdint>

#include "cluster/core.h"
#include "server/execution/reply_barrier.h"

namespace tessera {

inline bool ServesAsPrimary(const cluster::Core& core) { return core.ok() && !cluster::IsReplica(core.me()); }

class WriteLease {
 public:
  explicit WriteLease(ReplyBarrier& barrier) : barrier_(barrier) {}

  // If so, call Core::CheckLease and Renew before a client is served. Never true on a replica.
  bool IsDue(int64_t now_ms) const { return now_ms > until_ms_; }
  void Renew(const cluster::Core& core) { until_ms_ = ServesAsPrimary(core) ? core.lease_until_ms() : INT64_MAX; }

  bool MustPollBusBeforeReplies(const cluster::Core& core) const;
  void OnBusPolled(const cluster::Core& core, bool in_command);
  void HoldWriteReplies();

 private:
  ReplyBarrier& barrier_;
  int64_t until_ms_ = 0;
  uint64_t certain_position_ = 0;  // the replicas were sent the writes up to here before the bus showed no doubt
  bool holding_ = false;
  int64_t holding_since_us_ = 0;
  bool is_overdue_ = false;  // the clients of the held replies are disconnected
};

}  // namespace tessera
