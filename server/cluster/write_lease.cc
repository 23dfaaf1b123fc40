// Whether this node still is the primary that it takes itself for: asked before clients are served, and again before
// they hear that something was written.
//
// A process may stand still at any point for longer than its peers wait for it. Mostly the clock tells: the lease is
// over (CheckLease). The clock of a virtual machine that was paused or restored does not. Then this happens:
//
//   1. A primary has executed writes, or is about to, and stands still.
//   2. The others hang up on it, declare it failed and elect a replica. That waits in its sockets, as clients' requests
//   do.
//   3. It goes on, and its lease seems to hold.
//
// If it stood still while it waited for something to do, the loop hears the bus before clients (EventLoop::Turn), and
// the core is in doubt when the first request comes. If it stood still amid a turn, there are writes that were done but
// not answered. So replicas are sent what was written, then the bus is heard, and then clients are answered (Node, at
// the end of a turn): either it stood still after the first step, and whoever was elected had the writes; or before,
// and the second step tells of it, and no reply leaves until the doubt is settled.
//
// Not excluded: that the news is not in the sockets yet, because the machine's network needs longer than this process
// to go on, or leads to clients but not to the other nodes. Then it may acknowledge writes for a node timeout at most,
// by its own clock.
#include <utility>

#include "server/cluster/cluster_shell.h"
#include "server/execution/reply_barrier.h"

namespace tessera {

void ClusterShell::CheckLease() {
  cluster::Effects effects;
  core_->CheckLease(loop_.now().mono_ms(), effects);
  RenewLease();
  CarryOut(std::move(effects));
}

void ClusterShell::RenewLease() {
  const bool leased = core_->ok() && !core_->me().is(cluster::kReplica);
  lease_until_ms_ = leased ? core_->lease_until_ms() : INT64_MAX;
}

bool ClusterShell::Reigns() const { return core_->ok() && !core_->me().is(cluster::kReplica); }

bool ClusterShell::MustPollBusBeforeReplies() const {
  if (unanswered_) return true;
  return services_.barrier.position() != certain_position_ && core_->ok() && core_->me().slot_count > 0 &&
         core_->nodes().size() > 1;
}

void ClusterShell::OnBusPolled() {
  // Amid a script its client cannot be told that its last write may be lost: then everyone who wrote waits.
  if (core_->in_doubt() || (AmidScript() && !Reigns())) return HoldWriteReplies();
  ReplyBarrier& barrier = services_.barrier;
  if (core_->me().is(cluster::kReplica)) {
    HoldWriteReplies();
    barrier.Lose(ReplyBarrier::kLease, "another node has taken over, possibly without this client's last write");
  }
  if (std::exchange(unanswered_, false)) barrier.Report(ReplyBarrier::kLease, {});
  certain_position_ = barrier.position();
}

void ClusterShell::HoldWriteReplies() {
  unanswered_ = true;
  services_.barrier.Report(ReplyBarrier::kLease, {.scope = ReplyBarrier::Scope::kWrites, .reached = certain_position_});
}

}  // namespace tessera
