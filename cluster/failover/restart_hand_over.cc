#include "cluster/failover/restart_hand_over.h"

#include <algorithm>
#include <tuple>

#include "cluster/copies/restart.h"
#include "cluster/failover/rivals.h"

namespace tessera::cluster {
namespace {

// A replica refuses while it still applies the last commands of the old process.
constexpr Millis kAskReplicaAgainMs = 1000;
constexpr Millis kPingReceiversMs = 50;

// Its offset is not final, because it still reads what the old process has sent.
bool StillReceivesFrom(const NodeView& primary, const NodeView& node) {
  return node.primary == primary.id && node.link_up && !node.gone && !node.is(kNoFailover | kPfail | kFail);
}

}  // namespace

bool RestartHandOver::MayTakeOver(const NodeView& node) const {
  const InSync::Membership membership = in_sync_.MembershipOf(node);
  const bool is_intact = node.copy.state == CopyState::kCurrent && !node.copy.disk_fails &&
                         (membership == InSync::Membership::kMember || membership == InSync::Membership::kNotNeeded);
  // A node that has answered knows all slots of this one.
  const bool answers = node.answered_ms != 0 && node.outbound_connected && !node.is(kPfail | kFail);
  return node.primary == view_.me().id && !node.is(kNoFailover) && is_intact && answers;
}

Decisions RestartHandOver::AwaitLastWrites() {
  if (view_.now < next_ping_ms_) return {};
  next_ping_ms_ = view_.now + kPingReceiversMs;
  Decisions out;
  for (const NodeView* node : view_.nodes.all())
    if (StillReceivesFrom(view_.me(), *node)) out.Add(decide::Ping{node});
  return out;
}

const NodeView* RestartHandOver::BestReplica() const {
  const CopyComparison comparison =
      CompareWithReplicas(view_.me(), {.offset = view_.files_end, .has_keys = true}, view_.nodes.by_id());
  if (comparison.answer_expected || comparison.will_follow) return nullptr;
  const auto goes_before = [](const NodeView& a, const NodeView& b) {
    return std::tuple(-a.copy.offset, PriorityOf(a)) < std::tuple(-b.copy.offset, PriorityOf(b));
  };
  const NodeView* best = nullptr;
  for (const NodeView* node : view_.nodes.all())
    if (MayTakeOver(*node) && (best == nullptr || goes_before(*node, *best))) best = node;
  if (best == nullptr || in_sync_.state().on) return best;  // a member has every committed write
  const bool would_lose_writes = comparison.longer != nullptr && comparison.longer->copy.offset > best->copy.offset;
  return would_lose_writes || MayHaveUnlistedReplica(view_) ? nullptr : best;
}

// A voter answers only one process of a node. The original counts its own vote too, so this node's does not help.
bool RestartHandOver::HasOriginalLostLease() {
  const auto may_answer_original = [this](const NodeView& voter) {
    return &voter == &view_.me() || voter.answered_ms == 0;
  };
  if (!accepted_ms_ && !view_.quorum().Count(may_answer_original).reached()) accepted_ms_ = view_.now;
  return accepted_ms_ && view_.now - *accepted_ms_ > view_.options.node_timeout_ms;
}

Decisions RestartHandOver::Advance(bool may_be_clone) {
  if (may_be_clone && !HasOriginalLostLease()) return {};
  const bool is_first = asked_.empty();
  if ((!is_first && view_.now - asked_ms_ < kAskReplicaAgainMs) || !lease_.MajorityAnswers()) return {};
  const auto still_receives = [this](const NodeView* node) { return StillReceivesFrom(view_.me(), *node); };
  if (is_first && std::ranges::any_of(view_.nodes.all(), still_receives)) return AwaitLastWrites();
  const NodeView* replica = is_first ? BestReplica() : view_.nodes.Find(asked_);
  if (replica == nullptr || !MayTakeOver(*replica)) return {};
  asked_ = replica->id;
  asked_ms_ = view_.now;
  Decisions out = {decide::RequestManualFailover{replica}};
  if (is_first)
    out.Add(
        Warning("This node has restarted and still loads its files: asking replica {} to take over (offset {}, and "
                "{} in the files)",
                NodeName(*replica), replica->copy.offset, *view_.files_end));
  return out;
}

bool RestartHandOver::MayHaveWonUnseen(Millis loaded_ms) const {
  const NodeView* replica = view_.nodes.Find(asked_);
  return replica != nullptr && replica->answered_ms <= loaded_ms;
}

const NodeView* RestartHandOver::PendingReplica(Millis loaded_ms) const {
  if (!MayHaveWonUnseen(loaded_ms)) return nullptr;
  const NodeView* replica = view_.nodes.Find(asked_);
  // A majority's later answers have the epoch of its election, and bring the news of a win that it has announced.
  const Millis end_ms = asked_ms_ + kManualFailoverTimeoutMs;
  const bool has_given_up = view_.now > end_ms + kNewsAfterMinorityMs && lease_.MajorityAnsweredSince(end_ms);
  return has_given_up && !IsSaving(view_, *replica) ? nullptr : replica;
}

}  // namespace tessera::cluster
