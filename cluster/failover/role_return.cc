#include "cluster/failover/role_return.h"

namespace tessera::cluster {
namespace {

// Each attempt pauses the writes.
constexpr int kRoleReturnAttemptsMax = 3;
// redis-cli stops a reshard if any primary of its plan becomes a replica. Between two slots, none is open.
constexpr Millis kRoleReturnQuietMs = 5000;

}  // namespace

void RoleReturn::OnNewPrimary(const NodeView& primary, bool has_asked_it) {
  if (primary.id == successor_) return;
  successor_ = has_asked_it && HasVoteMovedTo(primary) ? primary.id : NodeId();
  attempts_ = 0;
}

bool RoleReturn::HasVoteMovedTo(const NodeView& successor) const {
  const Options& options = view_.options;
  const uint64_t own_host = options.failover.host, its_host = successor.failover.value_or(FailoverOptions()).host;
  const bool has_other_host = own_host != 0 && its_host != 0 && own_host != its_host;
  const bool primaries_vote = !view_.voters().listed() && !options.in_group();
  return has_other_host && primaries_vote && !options.has_shape;  // a shape places its primaries itself
}

bool RoleReturn::HasCaughtUpWith(const NodeView& successor) const {
  const ReplicationStatus& replication = view_.replication;
  const bool follows = replication.primary_link_up && view_.me().copy.state == CopyState::kCurrent;
  return follows && replication.offset >= successor.offset;
}

Decisions RoleReturn::OnTick() {
  const NodeView* successor = view_.nodes.PrimaryOf(view_.me());
  if (successor == nullptr || successor->id != successor_ || view_.now < next_attempt_ms_) return {};
  const bool may_begin =
      !manual_.under_way() && !manual_.CheckStart(FailoverMode::kPlain) && !view_.options.replica_no_failover;
  const bool slots_move = view_.HasOpenSlots() || view_.now - slot_assigned_ms_ < kRoleReturnQuietMs;
  const bool is_calm = view_.state_ok && IsReachable(*successor) && !slots_move;
  if (!may_begin || !is_calm || !HasCaughtUpWith(*successor)) return {};
  next_attempt_ms_ = view_.now + view_.options.node_timeout_ms;
  if (++attempts_ == kRoleReturnAttemptsMax) successor_ = {};
  return {
      Notice("Taking the role back from {}, so that its host does not keep this shard's vote", NodeName(*successor)),
      decide::BeginManualFailover{}};
}

void RoleReturn::AppendVariables(std::string& text) const {
  if (!successor_.empty() && successor_ == view_.me().primary) text += " roleReturnsFrom " + successor_.str();
}

void RoleReturn::ParseVariable(std::string_view name, std::string_view value) {
  if (name == "roleReturnsFrom" && NodeId::IsValid(value)) successor_ = NodeId(value);
}

}  // namespace tessera::cluster
