#include "cluster/shape/moves.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <numeric>

#include "cluster/colocation/placement.h"
#include "cluster/shape/guards.h"
#include "cluster/shape/steps.h"
#include "cluster/shape/survival.h"

namespace tessera::cluster::shape {
namespace {

// In one migration, as estimated from the source's average.
constexpr uint64_t kBytesAtOnce = 64 << 20;
// No slot moves while every shard is within this fraction of its share.
constexpr int kBalanceTolerance = 100;

// By how many slots each shard exceeds its share. The shards with the most slots keep the remainder.
std::vector<int> Surpluses(const std::vector<Shard>& shards) {
  std::vector<size_t> order(shards.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, {}, [&](size_t i) { return -shards[i].slots(); });
  std::vector<int> surpluses(shards.size());
  for (size_t rank = 0; rank < order.size(); ++rank) {
    const size_t share = kSlotCount / shards.size() + (rank < kSlotCount % shards.size() ? 1 : 0);
    surpluses[order[rank]] = shards[order[rank]].slots() - static_cast<int>(share);
  }
  return surpluses;
}

// A node gets the functions and indexes of `owner` before its first slots. It may have older ones from an earlier role.
std::optional<Plan> PrepareForSlots(const Member& node, const Member& owner) {
  const Report &own = *node.report, &wanted = *owner.report;
  if (own.functions != wanted.functions && (own.slots == 0 || own.functions == 0))
    return StepFor(node, Step::Kind::kCopyFunctions,
                   fmt::format("copying the functions from {} to {}", owner.label, node.label), owner.id);
  if (own.indexes != wanted.indexes && own.slots == 0)
    return Plan{State::kWorking,
                fmt::format("waiting for {} to get the search indexes of {}", node.label, owner.label)};
  return std::nullopt;
}

Plan Claim(const Layout& layout, const Shard& to, int count, int unowned) {
  // The node must first learn of the slots that the others have claimed.
  if (to.primary->report->assigned_slots < kSlotCount - unowned)
    return {State::kWorking, fmt::format("waiting for {} to learn which slots are assigned", to.primary->label)};
  const Shard& largest = *std::ranges::max_element(layout.shards, {}, &Shard::slots);
  if (largest.slots() > 0)
    if (std::optional<Plan> preparation = PrepareForSlots(*to.primary, *largest.primary)) return *preparation;
  return StepFor(*to.primary, Step::Kind::kClaim, fmt::format("assigning {} slots to {}", count, to.primary->label), {},
                 count);
}

// Every claim names its slots, so that the claims cannot overlap.
std::optional<Plan> ClaimUnowned(const Observation& observation, const Layout& layout,
                                 const std::vector<int>& surpluses) {
  const SlotSet& slots = observation.unowned;
  const int unowned = static_cast<int>(slots.count());
  std::optional<Plan> plan;
  size_t next = slots._Find_first();
  for (size_t needy = 0; needy < surpluses.size() && next < slots.size(); ++needy) {
    std::vector<Slot> chosen;
    for (; std::ssize(chosen) < -surpluses[needy] && next < slots.size(); next = slots._Find_next(next))
      chosen.push_back(static_cast<Slot>(next));
    if (chosen.empty()) continue;
    Plan claim = Claim(layout, layout.shards[needy], static_cast<int>(chosen.size()), unowned);
    if (!claim.steps.empty() && claim.steps.front().kind == Step::Kind::kClaim)
      claim.steps.front().chosen = std::move(chosen);
    AddStep(plan, std::move(claim));
  }
  return plan;
}

uint64_t AverageSlotBytes(const Shard& shard) {
  return shard.primary->report->data_bytes / static_cast<uint64_t>(shard.slots()) + 1;
}

Plan Migrate(const Shard& from, const Shard& to, int wanted, const Shape& shape) {
  const uint64_t slot_bytes = AverageSlotBytes(from);
  const int most = static_cast<int>(std::clamp<uint64_t>(kBytesAtOnce / slot_bytes, 1, kSlotsAtOnce));
  // Batches of equal size leave no remainder that is small enough to be tolerated.
  const int batches = (wanted + most - 1) / most;
  const int count = wanted / batches;
  std::optional<Plan> first = FindObstacleToMove(from, to, slot_bytes * static_cast<uint64_t>(count), shape);
  if (!first) first = PrepareForSlots(*to.primary, *from.primary);
  if (first) return *first;
  return StepFor(*from.primary, Step::Kind::kMigrate,
                 fmt::format("moving {} slots from {} to {}", count, from.primary->label, to.primary->label),
                 to.primary->id, count);
}

// A shard without slots can exchange its replicas freely, so it waits for the nodes that are down or yet to come.
std::optional<Plan> AwaitSpread(const Observation& observation, const Shape& shape, const Layout& layout,
                                const Shard& to) {
  const bool expects_nodes =
      std::ssize(layout.staying) < shape.nodes() || std::ranges::any_of(observation.members, &Member::down);
  if (to.slots() > 0 || shape.replicas == 0 || !expects_nodes || !IsConfined(to.staying, layout.staying))
    return std::nullopt;
  return Plan{
      State::kWaiting,
      fmt::format("{} needs a replica in another zone or on another host before it takes slots", to.primary->label)};
}

// A shard that lacks a replica can get one only from the shard that is being dissolved. The complete shards take those
// slots first, beyond their share.
std::optional<Plan> FreeNodesForRepair(const Layout& layout, const Shape& shape) {
  const Shard& from = layout.dissolved.front();
  const auto is_incomplete = [](const Shard& shard) { return !HasEnoughReplicas(shard); };
  if (std::ranges::none_of(layout.shards, is_incomplete)) return std::nullopt;
  std::vector<const Shard*> shards;
  for (const Shard& shard : layout.shards) shards.push_back(&shard);
  std::ranges::stable_sort(shards, {}, &Shard::slots);
  for (const Shard* to : shards)
    if (Plan plan = Migrate(from, *to, from.slots(), shape); plan.state != State::kWaiting) return plan;
  return std::nullopt;
}

std::optional<Plan> MigrateForGroup(const Shard& from, const Shard& to, const std::vector<Slot>& slots,
                                    const Shape& shape) {
  if (from.primary->report->defers_gathering ||
      FindObstacleToMove(from, to, AverageSlotBytes(from) * slots.size(), shape))
    return std::nullopt;
  if (std::optional<Plan> preparation = PrepareForSlots(*to.primary, *from.primary)) return preparation;
  Plan plan = StepFor(*from.primary, Step::Kind::kMigrate,
                      fmt::format("moving {} slots from {} to {}, to join slots that are used together", slots.size(),
                                  from.primary->label, to.primary->label),
                      to.primary->id, static_cast<int>(slots.size()));
  plan.steps.front().chosen = slots;
  return plan;
}

}  // namespace

std::optional<Plan> NextMove(const Observation& observation, const Shape& shape, const Layout& layout) {
  const std::vector<Shard>& shards = layout.shards;
  if (shards.empty()) return std::nullopt;
  const std::vector<int> surpluses = Surpluses(shards);
  if (observation.unowned.any()) return ClaimUnowned(observation, layout, surpluses);
  const int tolerance = std::max(1, kSlotCount / static_cast<int>(shards.size()) / kBalanceTolerance);
  const bool balanced = std::ranges::all_of(surpluses, [&](int surplus) { return std::abs(surplus) <= tolerance; });
  const bool dissolves = !layout.dissolved.empty();
  if (balanced && !dissolves) return std::nullopt;

  std::vector<std::pair<const Shard*, int>> sources;  // and how many slots they give
  for (const Shard& shard : layout.dissolved) sources.emplace_back(&shard, shard.slots());
  for (size_t rich = 0; rich < shards.size() && !dissolves; ++rich)
    if (surpluses[rich] > 0) sources.emplace_back(&shards[rich], surpluses[rich]);
  sources.resize(std::min(sources.size(), kEpochsAtOnce));

  // A shard is in one migration at a time, so each guard sees all the data that its target will get.
  std::optional<Plan> moves, obstacle;
  auto source = sources.begin();
  for (size_t needy = 0; needy < shards.size() && source != sources.end(); ++needy) {
    const int lack = -surpluses[needy];
    if (lack <= 0) continue;
    Plan plan = Migrate(*source->first, shards[needy], std::min(source->second, lack), shape);
    if (!dissolves) plan = AwaitSpread(observation, shape, layout, shards[needy]).value_or(plan);
    if (!plan.steps.empty()) ++source;
    AddStep(plan.state == State::kWaiting ? obstacle : moves, std::move(plan));
  }
  if (moves) return moves;
  if (std::optional<Plan> plan = dissolves ? FreeNodesForRepair(layout, shape) : std::nullopt) return plan;
  return obstacle;
}

std::optional<Plan> NextGathering(const Observation& observation, const Shape& shape, const Layout& layout) {
  if (observation.groups.empty() || !AllColocate(observation)) return std::nullopt;
  int max_imbalance = 100;
  for (const Member& member : observation.members)
    if (member.report) max_imbalance = std::min(max_imbalance, member.report->max_imbalance_percent);
  std::vector<const Shard*> shards;
  std::vector<colocation::Owner> owners;
  for (const auto* list : {&layout.shards, &layout.dissolved}) {
    for (const Shard& shard : *list) {
      shards.push_back(&shard);
      owners.push_back({.slots = shard.primary->owned, .leaves = list == &layout.dissolved});
    }
  }
  const SlotSet grouped = colocation::SlotsOf(observation.groups);
  for (const colocation::Group& group : observation.groups) {
    for (const colocation::Move& move : Gather(group, grouped, owners, max_imbalance)) {
      if (!layout.dissolved.empty() && !owners[move.from].leaves) continue;
      if (auto plan = MigrateForGroup(*shards[move.from], *shards[move.to], move.slots, shape)) return plan;
    }
  }
  return std::nullopt;
}

}  // namespace tessera::cluster::shape
