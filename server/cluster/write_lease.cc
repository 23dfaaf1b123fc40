#include "server/cluster/write_lease.h"

#include <utility>

#include "server/base/clock.h"
#include "server/config/wait_limit.h"

namespace tessera {

bool WriteLease::MustPollBusBeforeReplies(const cluster::Core& core) const {
  if (holding_) return true;
  return barrier_.position() != certain_position_ && core.ok() && core.me().slot_count > 0 && core.nodes().size() > 1;
}

void WriteLease::OnBusPolled(const cluster::Core& core, bool in_command) {
  is_overdue_ = holding_ && !in_command &&
                MonotonicUs() - holding_since_us_ >= WaitLimitMs(core.options().node_timeout_ms) * 1000;
  // The client of a running command cannot be disconnected yet, so all clients that have written wait.
  if (core.in_doubt() || (in_command && !ServesAsPrimary(core))) return HoldWriteReplies();
  if (cluster::IsReplica(core.me())) {
    HoldWriteReplies();
    barrier_.Lose(ReplyBarrier::kLease, "another node has taken over, possibly without this client's last write");
  }
  is_overdue_ = false;
  if (std::exchange(holding_, false)) barrier_.Report(ReplyBarrier::kLease, {});
  certain_position_ = barrier_.position();
}

void WriteLease::HoldWriteReplies() {
  if (!std::exchange(holding_, true)) holding_since_us_ = MonotonicUs();
  barrier_.Report(ReplyBarrier::kLease,
                  {.scope = ReplyBarrier::Scope::kWrites, .reached = certain_position_, .failed = is_overdue_});
}

}  // namespace tessera
