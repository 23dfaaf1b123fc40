// Checks and takes the steps that the coordinator sends to this node, and that of a primary which borrows it.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cluster/membership/quorum.h"
#include "cluster/shape/agent.h"

namespace tessera::cluster::shape {
namespace {

constexpr Millis kStepValidMs = 5000;
// A manual failover that fails pauses writes for seconds. The retry interval doubles with each attempt, up to a limit.
constexpr Millis kFailoverRetryMs = 10'000;
constexpr int kFailoverRetryDoublings = 6;
// The same for a migration that joins a group. The cluster works without it, and a large slot may never fit.
constexpr Millis kGatheringRetryMs = 10'000;
constexpr int kGatheringRetryDoublings = 10;

// `count` of the slots, from the end that touches `neighbour` if one does. That keeps the ranges few.
SlotSet PickSlots(const SlotSet& from, int count, const SlotSet& neighbour) {
  std::vector<size_t> slots;
  for (size_t slot = from._Find_first(); slot < from.size(); slot = from._Find_next(slot)) slots.push_back(slot);
  if (!slots.empty() && slots.back() + 1 < from.size() && neighbour[slots.back() + 1]) std::ranges::reverse(slots);
  slots.resize(std::min(slots.size(), static_cast<size_t>(std::max(count, 0))));
  SlotSet picked;
  for (const size_t slot : slots) picked.set(slot);
  return picked;
}

// Takes slots of groups only if the others are too few, and then splits at most one group.
SlotSet PickSlotsAround(const colocation::Groups& groups, const SlotSet& from, int count, const SlotSet& neighbour) {
  SlotSet picked = PickSlots(from & ~colocation::SlotsOf(groups), count, neighbour);
  int missing = count - static_cast<int>(picked.count());
  for (const colocation::Group& group : groups) {
    for (const Slot slot : group.slots) {
      if (missing <= 0 || !from[slot]) continue;
      picked.set(slot);
      --missing;
    }
  }
  return picked;
}

}  // namespace

std::string Agent::ClaimSlots(Millis now, const Step& step, Effects& effects) {
  if (!core_.me().is(kPrimary)) return "ERR the node is not a primary";
  SlotSet slots;
  for (const Slot slot : step.chosen) {
    if (slot >= kSlotCount) return "ERR invalid slot";
    slots.set(slot);
  }
  Error error = core_.AddSlots(now, slots, effects);
  // A former owner that was forgotten may return, and its claim must lose against this one.
  if (std::string unused; !error) error = core_.BumpEpoch(now, unused, effects);
  core_.Announce(now, effects);
  return error.text();
}

std::string Agent::ForgetNodes(Millis now, const Step& step, Effects& effects) {
  std::vector<NodeId> ids = step.further;
  ids.push_back(step.other);
  std::string failure;
  for (const NodeId& id : ids) {
    const NodeView* node = core_.Find(id.view());
    if (node != nullptr && (node->slot_count > 0 || !IsDown(*node) || IsMissingVoter(core_, *node))) {
      failure = "ERR the node is still needed";
    } else if (const Error error = core_.Forget(now, id.view(), effects)) {
      failure = error.text();
    }
  }
  core_.Announce(now, effects);
  return failure;
}

Agent::Outcome Agent::ExportChosen(Millis now, const std::vector<Slot>& chosen) {
  const SlotSet& owned = core_.me().slots;
  Outcome outcome;
  for (const Slot slot : chosen) {
    if (slot >= kSlotCount || !owned[slot]) return {"ERR the node does not own the slots"};
    outcome.exports.set(slot);
  }
  const int failures = gathering_ && owned[gathering_->slot] ? gathering_->attempts : 0;
  gathering_ = {chosen.front(), failures + 1,
                now + (kGatheringRetryMs << std::min(failures, kGatheringRetryDoublings))};
  return outcome;
}

bool Agent::CanBeBorrowed(const Local& local) const {
  const NodeView& me = core_.me();
  if (!me.is(kPrimary) || me.slot_count > 0 || local.has_keys || local.loading) return false;
  // A primary without slots that has replicas is a new shard.
  const auto follows = [&me](const NodeView* node) { return node->primary == me.id; };
  return PlacesReplicas() && !draining_ && core_.ok() && std::ranges::none_of(core_.all_nodes(), follows);
}

std::string Agent::FollowBorrower(const Local& local, const Request& request, Effects& effects) {
  const Step& step = request.step;
  const NodeView* primary = core_.Find(step.other.view());
  if (step.node != core_.self() || request.sender != step.other || primary == nullptr || !ServesSlots(*primary) ||
      !IsReachable(*primary))
    return "ERR the sender is not a reachable primary with slots";
  Merge(request.declaration);
  if (step.report_ms < local.now - kStepValidMs) return "ERR the step is outdated";
  if (!OwnReport(local).can_be_borrowed) return "ERR the node is not a spare";
  last_report_ = {};  // the coordinator may have a step for an idle node under way
  effects.emplace_back(Note{
      Severity::kNotice,
      fmt::format("Node {} reaches too few replicas to accept writes, and borrows this spare", NodeName(*primary))});
  const Error error = core_.Replicate(local.now, step.other.view(), /*dataset_empty=*/true, effects);
  is_borrowed_ = !error;
  return error.text();
}

Agent::Outcome Agent::TakeStep(const Local& local, const Request& request, Effects& effects) {
  using Kind = Step::Kind;
  const Step& step = request.step;
  const Millis now = local.now;
  if (step.kind == Kind::kBorrow) return {FollowBorrower(local, request, effects)};
  if (step.node != core_.self() || request.sender != Coordinator()) return {"ERR the sender is not the coordinator"};
  Merge(request.declaration);
  if (last_report_ != std::pair(request.sender, step.report_ms) || now - step.report_ms > kStepValidMs ||
      request.declaration != declaration() || !PlacesReplicas())
    return {"ERR the step is outdated"};
  if (!core_.ok() && core_.Figures().slots_assigned == kSlotCount) return {"ERR the cluster is down for the node"};
  if (const std::string busy = OwnReport(local).busy; !busy.empty()) return {"ERR the node " + busy};
  if (draining_ && core_.me().is(kPrimary) && core_.me().slot_count == 0 && step.kind != Kind::kForget)
    return {"ERR the node is drained"};
  if (step.kind == Kind::kReplicate || step.kind == Kind::kRelease) {
    if (local.loading) return {"ERR the node is loading data"};
    const NodeView* primary = core_.Find(core_.me().primary.view());
    if (primary != nullptr && primary->slot_count > 0 && !IsReachable(*primary))
      return {"ERR the node may have the only copy of its shard"};
  }
  last_report_ = {};
  const NodeView* other = core_.Find(step.other.view());
  Outcome outcome;
  switch (step.kind) {
    case Kind::kReplicate:
      return {core_.Replicate(now, step.other.view(), !local.has_keys, effects).text()};
    case Kind::kRelease:
      return {core_.ReplicateNobody(now, effects).text()};
    case Kind::kFailOver:
      next_failover_ms_ = now + (kFailoverRetryMs << std::min(failovers_tried_++, kFailoverRetryDoublings));
      return {core_.Failover(now, FailoverMode::kPlain, effects).text()};
    case Kind::kMigrate:
      if (other == nullptr || other == &core_.me() || !other->is(kPrimary)) return {"ERR the target is not a primary"};
      if (!step.chosen.empty()) return ExportChosen(now, step.chosen);
      outcome.exports = PickSlotsAround(local.colocates ? saved_.kept.groups : colocation::Groups(), core_.me().slots,
                                        step.slots, other->slots);
      return outcome;
    case Kind::kCopyFunctions:
      if (other == nullptr || other->slot_count == 0) return {"ERR the source of the functions has no slots"};
      outcome.functions_from = AddressOf(*other);
      return outcome;
    case Kind::kClaim:
      return {ClaimSlots(now, step, effects)};
    case Kind::kForget:
      return {ForgetNodes(now, step, effects)};
    default:
      return {"ERR unknown step"};
  }
}

}  // namespace tessera::cluster::shape
