#include "cluster/shape/layout.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <tuple>

#include "cluster/shape/crowd.h"
#include "cluster/shape/guards.h"
#include "cluster/shape/survival.h"

namespace tessera::cluster::shape {
namespace {

// With fewer primaries, no majority is left when one of them fails.
constexpr int kShardsForFailover = 3;

// Names decide, so that an operator knows beforehand which nodes become spares. Among nodes without a name, idle ones
// become spares first.
bool IsPreferredToStay(const Member* a, const Member* b) {
  const Report &x = *a->report, &y = *b->report;
  if (NaturallyBefore(x.name, y.name)) return true;
  if (NaturallyBefore(y.name, x.name)) return false;
  if (x.idle() != y.idle()) return y.idle();
  if (x.address != y.address) return NaturallyBefore(x.address.Text(), y.address.Text());
  return a->id < b->id;
}

std::string WithoutDigits(std::string name) {
  std::erase_if(name, [](char c) { return c >= '0' && c <= '9'; });
  return name;
}

// Without a join secret, an idle node with a new name may belong to another deployment. It gets only a vacant place,
// unless the shape needs it to survive and its name differs from a member's only in its numbers. Returns the nodes
// without such a name.
std::set<const Member*> PutStrangersLast(const Observation& observation, Members& all) {
  if (observation.has_join_secret) return {};
  std::set<NodeId> returned;
  std::set<std::string_view> names_in_use;
  std::set<std::string> patterns;
  for (const Member* member : all) {
    returned.insert(member->report->returned.begin(), member->report->returned.end());
    if (member->report->idle()) continue;
    names_in_use.insert(member->report->name);
    patterns.insert(WithoutDigits(member->report->name));
  }
  const auto first_stranger = std::stable_partition(all.begin(), all.end(), [&](const Member* member) {
    return !member->report->idle() || (returned.contains(member->id) && !names_in_use.contains(member->report->name));
  });
  const std::span strangers(first_stranger, all.end());
  std::set<const Member*> foreign;
  for (const Member* member : strangers) {
    const std::string& name = member->report->name;
    if (!patterns.contains(WithoutDigits(name)) || (!name.empty() && names_in_use.contains(name)))
      foreign.insert(member);
  }
  return foreign;
}

// The first `places` candidates, but with at least `eligible_wanted` nodes that have sync-eligible, if there are so
// many.
Members ChooseStaying(const Members& candidates, int places, int eligible_wanted) {
  int reserved = std::min(eligible_wanted, static_cast<int>(std::ranges::count_if(candidates, IsEligible)));
  Members staying;
  for (const Member* member : candidates) {
    if (static_cast<int>(staying.size()) + (IsEligible(member) ? 0 : reserved) >= places) continue;
    staying.push_back(member);
    if (IsEligible(member)) reserved = std::max(0, reserved - 1);
  }
  return staying;
}

int CountWantedShards(const Observation& observation, const Shape& shape, int staying, bool may_shrink) {
  int owners = 0, min_replicas = 0, down = 0;
  bool draining = false;
  for (const Member& member : observation.members) {
    if (!member.report) {
      ++down;
      continue;
    }
    owners += member.report->slots > 0 ? 1 : 0;
    min_replicas = std::max(min_replicas, member.report->min_replicas);
    draining |= member.report->draining && !member.report->idle();
  }
  // A shard is added only if there are nodes for all its copies.
  const int grown = std::max(owners, std::min(shape.shards, staying / shape.copies()));
  if (!may_shrink) return grown;
  if (!draining) return std::min(grown, shape.shards);
  // Drained nodes will not come back, so the others form fewer shards. A node that is down may return, so it counts.
  const int nodes = staying + down;
  const int filled = std::min((nodes + shape.replicas) / shape.copies(), nodes / (1 + min_replicas));
  return std::min({grown, shape.shards, std::max(filled, std::min(kShardsForFailover, nodes))});
}

// Prefers a node that may get slots, then one that an earlier plan has given replicas, then one that is far from the
// other primaries.
void AddShards(Layout& layout, std::vector<Shard>& empty) {
  Crowd primaries;
  for (const Shard& shard : layout.shards) primaries.Add(*shard.primary);
  while (static_cast<int>(layout.shards.size()) < layout.wanted_shards && !empty.empty()) {
    const auto best = std::ranges::min_element(empty, {}, [&](const Shard& shard) {
      const Member& node = *shard.primary;
      const bool weaker = !layout.shards.empty() && !WeakerDurability(node, *layout.shards.front().primary).empty();
      return std::tuple(weaker, -shard.size(), !IsEligible(&node), primaries.ClosenessOfOutsider(node));
    });
    primaries.Add(*best->primary);
    layout.shards.push_back(std::move(*best));
    empty.erase(best);
  }
}

}  // namespace

std::set<NodeId> IdsOf(const Observation& observation) {
  std::set<NodeId> ids;
  for (const Member& member : observation.members) ids.insert(ids.end(), member.id);
  return ids;
}

Members Shard::all() const {
  Members members = staying;
  members.insert(members.end(), leaving.begin(), leaving.end());
  return members;
}

Members StayingReplicas(const Shard& shard) {
  Members replicas = shard.staying;
  std::erase(replicas, shard.primary);
  return replicas;
}

int EligibleReplicasWanted(const Report& primary, const Shape& shape) {
  const Durability& durability = primary.durability;
  return durability.synchronous() ? std::min(shape.replicas, std::max(durability.min_sync_replicas, 1)) : 0;
}

bool NaturallyBefore(std::string_view a, std::string_view b) {
  const auto take = [](std::string_view& text) {
    const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
    const std::string_view part = text.substr(0, std::max<size_t>(digits, 1));
    text.remove_prefix(part.size());
    return std::pair(digits, part);
  };
  while (!a.empty() && !b.empty()) {
    const auto x = take(a), y = take(b);
    if (x != y) return x < y;
  }
  return !b.empty();
}

int64_t Closeness(const Member& node, const Member& other) {
  const Report &a = *node.report, &b = *other.report;
  return (!a.zone.empty() && a.zone == b.zone ? kSameZoneCost : 0) + (!a.host.empty() && a.host == b.host ? 1 : 0);
}

int64_t Closeness(const Member& node, const Members& group, const Member* except) {
  int64_t cost = 0;
  for (const Member* member : group)
    if (member != &node && member != except) cost += Closeness(node, *member);
  return cost;
}

Layout MakeLayout(const Observation& observation, const Shape& shape, bool may_shrink) {
  Members all;
  for (const Member& member : observation.members)
    if (member.report) all.push_back(&member);
  std::ranges::sort(all, IsPreferredToStay);
  const std::set<const Member*> foreign = PutStrangersLast(observation, all);

  Members candidates;
  int owners = 0, eligible_per_shard = 0;
  for (const Member* member : all) {
    const Report& report = *member->report;
    if (!report.draining || !(may_shrink || report.idle())) candidates.push_back(member);
    owners += report.slots > 0 ? 1 : 0;
    if (report.durability.synchronous())
      eligible_per_shard = std::max(eligible_per_shard, 1 + EligibleReplicasWanted(report, shape));
  }
  // Shards that cannot be dissolved keep their replicas too.
  const int shards = may_shrink ? shape.shards : std::max(shape.shards, owners);
  Layout layout;
  layout.staying = ChooseStaying(candidates, shards * shape.copies(), shards * eligible_per_shard);
  const auto may_replace = [&](const Member& spare, const Member& member) {
    return (eligible_per_shard == 0 || IsEligible(&spare) || !IsEligible(&member)) &&
           (!foreign.contains(&spare) || foreign.contains(&member));
  };
  const bool all_vote = std::ranges::all_of(all, [](const Member* member) { return member->report->wants_all_voters; });
  ExchangeForSurvival(layout.staying, candidates, {shards, shape.replicas}, all_vote, may_replace);
  const std::set<const Member*> stays(layout.staying.begin(), layout.staying.end());
  layout.wanted_shards = CountWantedShards(observation, shape, static_cast<int>(stays.size()), may_shrink);

  std::map<NodeId, Shard> by_primary;
  for (const Member* member : all) {
    Shard& shard = by_primary[member->report->replica ? member->report->primary : member->id];
    if (!member->report->replica) shard.primary = member;
    (stays.contains(member) ? shard.staying : shard.leaving).push_back(member);
  }
  std::vector<Shard> empty;
  for (const Member* member : all) {
    if (member->report->replica) continue;
    if (member->report->slots > 0) {
      layout.shards.push_back(by_primary[member->id]);
    } else if (stays.contains(member)) {
      empty.push_back(by_primary[member->id]);
    } else if (!member->report->draining) {
      layout.spares.push_back(member);
      if (!foreign.contains(member)) layout.known_spares.push_back(member);
    }
  }

  // The shards to dissolve are those that refuse writes or have the fewest copies, so that no slot loses by moving.
  // Next come clearly smaller ones, so that a move keeps its direction. Then come those that would need the most new
  // copies.
  while (static_cast<int>(layout.shards.size()) > layout.wanted_shards) {
    const auto worst = std::ranges::min_element(layout.shards, {}, [&](const Shard& shard) {
      const int batches = (shard.slots() + kSlotsAtOnce / 2) / kSlotsAtOnce;
      return std::tuple(HasEnoughReplicas(shard), std::min(shard.copies(), shape.copies()), batches, shard.size(),
                        shard.slots(), shard.primary->id);
    });
    layout.dissolved.push_back(std::move(*worst));
    layout.shards.erase(worst);
  }
  AddShards(layout, empty);
  for (const Shard& shard : empty) layout.unplaced.push_back(shard.primary);

  std::set<NodeId> leaders;
  for (const auto* shards : {&layout.shards, &layout.dissolved})
    for (const Shard& shard : *shards) leaders.insert(shard.primary->id);
  for (const Member* member : all)
    if (member->report->replica && !leaders.contains(member->report->primary)) layout.strays.push_back(member);
  return layout;
}

std::string ShrinkRefusal(const Layout& layout) {
  const int staying = static_cast<int>(layout.staying.size());
  uint64_t total_bytes = 0;
  int min_replicas = 0;
  bool drains = false, moves_data = !layout.dissolved.empty();
  for (const auto* shards : {&layout.shards, &layout.dissolved}) {
    for (const Shard& shard : *shards) {
      total_bytes += shard.primary->report->data_bytes;
      min_replicas = std::max(min_replicas, shard.primary->report->min_replicas);
      drains |= std::ranges::any_of(shard.leaving, [](const Member* member) { return member->report->draining; });
      moves_data |= std::ranges::count(shard.leaving, shard.primary) != 0;
    }
  }
  if (!drains && !moves_data) return {};
  if (staying == 0 || layout.wanted_shards == 0) return "no other node would remain";
  if (drains && staying < layout.wanted_shards * (1 + min_replicas))
    return fmt::format("{} nodes would remain, but {} shards need {} to accept writes", staying, layout.wanted_shards,
                       layout.wanted_shards * (1 + min_replicas));
  const uint64_t share = total_bytes / static_cast<uint64_t>(layout.wanted_shards);
  // A node may stay in its shard with what it holds already.
  for (const Member* member : layout.staying) {
    const Report& report = *member->report;
    const auto could_lead = [&](const Shard& shard) { return HasRoomInPlaceOf(*member, *shard.primary); };
    const bool receives =
        !layout.dissolved.empty() || (report.idle() && !std::ranges::all_of(layout.shards, could_lead));
    if (moves_data && receives && !HasRoomFor(*member, share))
      return fmt::format("each of {} shards would hold {} bytes, but maxmemory leaves {} only {}", layout.wanted_shards,
                         share, member->label, report.capacity_bytes);
  }
  return {};
}

}  // namespace tessera::cluster::shape
