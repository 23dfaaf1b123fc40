#include "cluster/colocation/groups.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "cluster/base/text.h"

namespace tessera::cluster::colocation {
namespace {

bool ParseGroup(std::string_view text, Group& group) {
  const size_t at = text.find('@');
  if (at == text.npos || !ParseNumber(text.substr(at + 1), group.requests_per_s)) return false;
  for (const std::string_view number : Split(text.substr(0, at), '+', /*skip_empty=*/false)) {
    Slot slot = 0;
    if (!ParseNumber(number, slot) || slot >= kSlotCount) return false;
    if (!group.slots.empty() && slot <= group.slots.back()) return false;
    group.slots.push_back(slot);
  }
  return group.slots.size() >= 2 && group.slots.size() <= kGroupSlotsMax;
}

}  // namespace

Groups Join(const Groups& groups) {
  Groups joined;
  std::map<Slot, size_t> index_of;
  for (const Group& group : groups) {
    std::vector<Slot> slots;
    std::set<size_t> overlapping;
    for (const Slot slot : group.slots) {
      if (const auto found = index_of.find(slot); found != index_of.end()) {
        overlapping.insert(found->second);
      } else {
        slots.push_back(slot);
      }
    }
    if (index_of.size() + slots.size() > kGroupedSlotsMax) continue;
    uint64_t rate = group.requests_per_s;
    for (const size_t index : overlapping) {
      slots.insert(slots.end(), joined[index].slots.begin(), joined[index].slots.end());
      rate += joined[index].requests_per_s;
    }
    if (slots.size() > kGroupSlotsMax) continue;

    const size_t place = overlapping.empty() ? joined.size() : *overlapping.begin();
    if (overlapping.empty()) joined.emplace_back();
    for (const size_t index : overlapping) joined[index].slots.clear();
    for (const Slot slot : slots) index_of[slot] = place;
    std::ranges::sort(slots);
    joined[place] = {std::move(slots), static_cast<uint32_t>(std::min<uint64_t>(rate, UINT32_MAX))};
  }
  std::erase_if(joined, [](const Group& group) { return group.slots.size() < 2; });
  return joined;
}

Groups JoinBusiestFirst(Groups groups) {
  std::ranges::stable_sort(groups, std::greater(), &Group::requests_per_s);
  return Join(groups);
}

Groups BusyGroups(Groups counted) {
  Groups groups = JoinBusiestFirst(std::move(counted));
  std::erase_if(groups, [](const Group& group) { return group.requests_per_s < kBusyRequestsPerS; });
  return groups;
}

SlotSet SlotsOf(const Groups& groups) {
  SlotSet slots;
  for (const Group& group : groups)
    for (const Slot slot : group.slots) slots.set(slot);
  return slots;
}

std::string GroupsText(const Groups& groups) {
  std::string text;
  for (const Group& group : groups)
    text += fmt::format("{}{}@{}", text.empty() ? "" : " ", fmt::join(group.slots, "+"), group.requests_per_s);
  return text;
}

bool ParseGroups(std::string_view text, Groups& groups) {
  Groups parsed;
  size_t slots = 0;
  for (const std::string_view word : Split(text, ' ', /*skip_empty=*/true)) {
    if (!ParseGroup(word, parsed.emplace_back())) return false;
    slots += parsed.back().slots.size();
    if (slots > kGroupedSlotsMax) return false;
  }
  const bool overlap = slots != 0 && SlotsOf(parsed).count() != slots;
  if (overlap) return false;
  groups = std::move(parsed);
  return true;
}

}  // namespace tessera::cluster::colocation
