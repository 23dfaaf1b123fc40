#include "server/cluster/write_lease.h"

#include <utility>

namespace tessera {

bool WriteLease::MustPollBusBeforeReplies(const cluster::Core& core) const {
  if (holding_) return true;
  return barrier_.position() != certain_position_ && core.ok() && core.me().slot_count > 0 && core.nodes().size() > 1;
}

void WriteLease::OnBusPolled(const cluster::Core& core, bool in_command) {
  // The client of a running command cannot be disconnected yet, so all clients that have written wait.
  if (core.in_doubt() || (in_command && !ServesAsPrimary(core))) return HoldWriteReplies();
  if (cluster::IsReplica(core.me())) {
    HoldWriteReplies();
    barrier_.Lose(ReplyBarrier::kLease, "another node has taken over, possibly without this client's last write");
  }
  if (std::exchange(holding_, false)) barrier_.Report(ReplyBarrier::kLease, {});
  certain_position_ = barrier_.position();
}

void WriteLease::HoldWriteReplies() {
  holding_ = true;
  barrier_.Report(ReplyBarrier::kLease, {.scope = ReplyBarrier::Scope::kWrites, .reached = certain_position_});
}

}  // namespace tessera
