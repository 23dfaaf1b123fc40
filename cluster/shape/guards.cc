#include "cluster/shape/guards.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/base/write_minimum.h"

namespace tessera::cluster::shape {
namespace {

// The capacities of nodes with the same maxmemory differ a little, because each subtracts what it needs for itself.
constexpr uint64_t kSameCapacityPercent = 90;

bool AreEnough(const Report& primary, const Members& replicas) {
  const WriteMinimum minimum = {primary.min_replicas, primary.durability.min_sync_replicas};
  return minimum.IsMetBy(std::ssize(replicas), std::ranges::count_if(replicas, IsEligible));
}

Members OthersIn(const Shard& shard, const Member& node) {
  Members others = shard.all();
  std::erase(others, &node);
  return others;
}

std::string LacksSync(const Member& node, const Member& holder) {
  if (node.report->durability.synchronous() || !holder.report->durability.synchronous()) return {};
  return fmt::format("{} has target-sync-replicas 0, but {} replicates synchronously", node.label, holder.label);
}

std::optional<Plan> FindWeakerNode(const Shard& from, const Shard& to) {
  std::string weakness = WeakerDurability(*to.primary, *from.primary);
  for (const Member* member : to.staying)
    if (weakness.empty() && IsEligible(member)) weakness = LacksSync(*member, *from.primary);
  if (weakness.empty()) return std::nullopt;
  return Plan{State::kWaiting, "moving slots would weaken their durability: " + weakness};
}

std::optional<Plan> FindMissingCopy(const Shard& from, const Shard& to, const Shape& shape) {
  // Slots that accept no writes gain by any move, and their shard's nodes are needed elsewhere.
  const auto wanted =
      HasEnoughReplicas(from) ? std::min<int64_t>(std::ranges::count_if(from.all(), IsSynced), shape.copies()) : 1;
  const std::string& label = to.primary->label;
  if (to.primary->report->min_replicas > shape.replicas)
    return Plan{State::kWaiting, fmt::format("the min-sync-replicas or min-replicas-to-write of {} requires more "
                                             "replicas than the shape has",
                                             label)};
  if (to.copies() < wanted || !HasEnoughReplicas(to))
    return Plan{State::kWaiting, fmt::format("{} needs another replica{} before it takes more slots", label,
                                             to.copies() > to.primary->report->min_replicas && to.copies() >= wanted
                                                 ? " with sync-eligible yes"
                                                 : "")};
  if (std::ranges::count_if(to.all(), IsSynced) < wanted || !to.primary->report->accepts_writes)
    return Plan{State::kWorking, fmt::format("waiting for {} to have enough replicas in sync", label)};
  return std::nullopt;
}

}  // namespace

std::string WeakerDurability(const Member& node, const Member& holder) {
  if (std::string text = LacksSync(node, holder); !text.empty()) return text;
  const Durability &own = node.report->durability, &other = holder.report->durability;
  const auto lower = [&](std::string_view option) {
    return fmt::format("{} has a lower {} than {}", node.label, option, holder.label);
  };
  if (own.min_sync_replicas < other.min_sync_replicas) return lower("min-sync-replicas");
  if (own.min_replicas_to_write < other.min_replicas_to_write) return lower("min-replicas-to-write");
  if (own.persistence >= other.persistence) return {};
  const char* const missing = own.persistence == Persistence::kAof           ? "appendfsync always"
                              : other.persistence == Persistence::kSnapshots ? "save points"
                                                                             : "appendonly yes";
  return fmt::format("{} has {}, and {} has not", holder.label, missing, node.label);
}

bool HasRoomFor(const Member& node, uint64_t data_bytes) {
  return node.report->capacity_bytes == 0 || data_bytes <= node.report->capacity_bytes;
}

bool HasRoomInPlaceOf(const Member& node, const Member& primary) {
  const uint64_t limit = primary.report->capacity_bytes;
  return HasRoomFor(node, primary.report->data_bytes) ||
         (limit != 0 && HasRoomFor(node, limit / 100 * kSameCapacityPercent));
}

bool HasEnoughReplicas(const Shard& shard) {
  return AreEnough(*shard.primary->report, OthersIn(shard, *shard.primary));
}

bool HasEnoughReplicasWithout(const Shard& shard, const Member& replica) {
  Members rest = OthersIn(shard, *shard.primary);
  std::erase(rest, &replica);
  return shard.slots() == 0 || AreEnough(*shard.primary->report, rest);
}

bool CanSpare(const Shard& shard, const Member& replica) {
  if (shard.slots() == 0) return true;
  const Report& primary = *shard.primary->report;
  Members rest = OthersIn(shard, *shard.primary);
  std::erase_if(rest, [&](const Member* member) { return member == &replica || !IsSynced(member); });
  // With a limited target, a replica outside the in-sync set is admitted only when a place is free.
  const auto confirms = [&](const Member* member) {
    return member->report->in_sync || (IsEligible(member) && primary.durability.target_sync_replicas > 0);
  };
  // Even if writes need no replica, a failover needs one in the set.
  const int for_failover = primary.durability.synchronous() && std::ranges::any_of(rest, CanConfirm) ? 1 : 0;
  return std::ssize(rest) >= primary.min_replicas &&
         std::ranges::count_if(rest, confirms) >= std::max(primary.durability.min_sync_replicas, for_failover);
}

std::string FailoverRefusal(const Shard& shard, const Member& replica) {
  if (std::string weakness = WeakerDurability(replica, *shard.primary); !weakness.empty()) return weakness;
  if (!HasRoomInPlaceOf(replica, *shard.primary)) return fmt::format("{} needs a higher maxmemory", replica.label);
  if (!AreEnough(*replica.report, OthersIn(shard, replica)))
    return fmt::format("{} would have too few replicas to accept writes", replica.label);
  return {};
}

std::optional<Plan> FindObstacleToMove(const Shard& from, const Shard& to, uint64_t bytes, const Shape& shape) {
  if (std::optional<Plan> obstacle = FindWeakerNode(from, to)) return obstacle;
  const Report &source = *from.primary->report, &target = *to.primary->report;
  for (const Member* member : to.staying)
    if (member->report->out_of_memory || !HasRoomFor(*member, target.data_bytes + bytes))
      return Plan{State::kWaiting, fmt::format("{} needs a higher maxmemory to take more slots", member->label)};
  if (to.slots() > 0 && source.functions != 0 && target.functions != 0 && source.functions != target.functions)
    return Plan{State::kWaiting, fmt::format("{} and {} have different functions. Load the same libraries on both",
                                             from.primary->label, to.primary->label)};
  return FindMissingCopy(from, to, shape);
}

}  // namespace tessera::cluster::shape
