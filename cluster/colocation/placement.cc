#include "cluster/colocation/placement.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

namespace tessera::cluster::colocation {

std::vector<Move> Gather(const Group& group, const SlotSet& grouped, std::span<const Owner> owners,
                         int max_imbalance_percent) {
  std::vector<std::vector<Slot>> parts(owners.size());
  for (const Slot slot : group.slots) {
    const auto owner = std::ranges::find_if(owners, [slot](const Owner& each) { return each.slots[slot]; });
    if (owner == owners.end()) return {};
    std::vector<Slot>& part = parts[static_cast<size_t>(owner - owners.begin())];
    part.push_back(slot);
    if (part.size() == group.slots.size() && !owner->leaves) return {};
  }
  const auto staying = static_cast<size_t>(std::ranges::count(owners, false, &Owner::leaves));
  if (staying == 0) return {};
  const size_t share = kSlotCount / staying;
  const size_t slots_max = share + share * static_cast<size_t>(std::clamp(max_imbalance_percent, 0, 100)) / 100;

  std::optional<std::tuple<size_t, size_t, size_t>> best;
  for (size_t i = 0; i < owners.size(); ++i) {
    const Owner& owner = owners[i];
    const size_t missing = group.slots.size() - parts[i].size();
    if (owner.leaves || owner.is_full || owner.slots.count() + missing > slots_max) continue;
    // A shard needs other slots to give away. Otherwise balancing would split a group again.
    const size_t grouped_there = (owner.slots & grouped).count() + missing;
    if (grouped_there > share / 2) continue;
    if (const std::tuple rank(missing, grouped_there, i); !best || rank < *best) best = rank;
  }
  if (!best) return {};
  const size_t target = std::get<2>(*best);
  std::vector<Move> moves;
  for (size_t i = 0; i < owners.size(); ++i)
    if (i != target && !parts[i].empty()) moves.push_back({i, target, std::move(parts[i])});
  return moves;
}

}  // namespace tessera::cluster::colocation
