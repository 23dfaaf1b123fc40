#include "server/status/colocation.h"

#include <algorithm>
#include <utility>

#include "cluster/colocation/placement.h"

namespace tessera::status {
namespace {

namespace colocation = cluster::colocation;

constexpr int kFullPercent = 90;  // of maxmemory

colocation::Owner AsOwner(const Member& member) {
  colocation::Owner owner;
  for (const SlotRange& range : member.slots)
    for (int slot = range.first; slot <= range.last; ++slot) owner.slots.set(static_cast<size_t>(slot));
  const NodeReport& report = member.report;
  owner.is_full = report.memory_limit > 0 && report.memory >= report.memory_limit / 100 * kFullPercent;
  if (report.tiering && report.tiering->HasSpace(kFullPercent) && !report.fill.is_nearly_full()) owner.is_full = false;
  return owner;
}

bool HasWholeGroup(const colocation::Owner& owner, const colocation::Group& group) {
  return std::ranges::all_of(group.slots, [&owner](cluster::Slot slot) { return owner.slots[slot]; });
}

}  // namespace

Colocation PlanColocation(const Survey& survey) {
  colocation::Groups counted;
  int64_t max_imbalance = 100;
  std::vector<const Member*> primaries;
  std::vector<colocation::Owner> owners;
  for (const Member& member : survey.members) {
    const Fields usage = Fields::OfValue(member.report.slots_used_together);
    if (usage.Number("automatic") == 1) return {.is_automatic = true};
    max_imbalance = std::min(max_imbalance, usage.Find("max_imbalance").value_or(max_imbalance));
    if (colocation::Groups groups; colocation::ParseGroups(usage.Text("groups"), groups))
      counted.insert(counted.end(), groups.begin(), groups.end());
    if (member.slots.empty()) continue;
    primaries.push_back(&member);
    owners.push_back(AsOwner(member));
  }

  Colocation plan;
  const colocation::Groups groups = colocation::BusyGroups(std::move(counted));
  const cluster::SlotSet grouped = colocation::SlotsOf(groups);
  for (const colocation::Group& group : groups) {
    if (std::ranges::any_of(owners, [&group](const auto& owner) { return HasWholeGroup(owner, group); })) continue;
    const std::vector<colocation::Move> moves = Gather(group, grouped, owners, static_cast<int>(max_imbalance));
    if (moves.empty()) {
      ++plan.groups_without_place;
    } else {
      plan.requests_per_s += group.requests_per_s;
    }
    for (const colocation::Move& move : moves) {
      for (const cluster::Slot slot : move.slots) {
        owners[move.from].slots.reset(slot);
        owners[move.to].slots.set(slot);
      }
      plan.slots += move.slots.size();
      plan.migrations.push_back({primaries[move.from], primaries[move.to], move.slots});
    }
  }
  return plan;
}

}  // namespace tessera::status
