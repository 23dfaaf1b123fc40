#include "server/tools/backup/coverage.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace tessera::tools {
namespace {

// The nodes that may have keys of the slot, the source or owner first. Empty if one of them is not among the views.
std::vector<size_t> HoldersOf(std::span<const SlotView> views, int slot) {
  const auto owns = [&](size_t node) { return views[node].owned[static_cast<size_t>(slot)]; };
  // Two nodes claim a slot for a moment at the end of a migration, or while a replaced primary is cut off.
  const auto rank = [&](size_t node) { return std::pair(views[node].migrating.contains(slot), views[node].epoch); };
  std::optional<size_t> owner;
  for (size_t node = 0; node < views.size(); ++node)
    if (owns(node) && (!owner || rank(node) > rank(*owner))) owner = node;
  if (!owner) return {};

  const auto mark = views[*owner].migrating.find(slot);
  const bool migrates = mark != views[*owner].migrating.end();
  if (migrates && std::ranges::find(views, mark->second, &SlotView::id) == views.end()) return {};
  std::vector<size_t> holders = {*owner};
  for (size_t node = 0; node < views.size(); ++node) {
    const bool is_target = migrates && (views[node].id == mark->second || owns(node));
    if (node != *owner && (is_target || views[node].importing.contains(slot))) holders.push_back(node);
  }
  return holders;
}

// The slots that have a mark in `marks`, and no or another mark in `others`.
SlotSet MarksMissingIn(const std::map<int, std::string>& others, const std::map<int, std::string>& marks) {
  SlotSet slots;
  for (const auto& [slot, peer] : marks)
    if (const auto other = others.find(slot); other == others.end() || other->second != peer)
      slots.set(static_cast<size_t>(slot));
  return slots;
}

}  // namespace

std::vector<Share> PlanRound(std::span<const SlotView> views, const SlotSet& wanted) {
  std::vector<Share> shares(views.size());
  for (size_t node = 0; node < views.size(); ++node) shares[node].node = node;
  const auto is_source = [&](size_t node) { return shares[node].open.any() && !shares[node].starts_later; };
  for (size_t slot = 0; slot < wanted.size(); ++slot) {
    if (!wanted[slot]) continue;
    const std::vector<size_t> holders = HoldersOf(views, static_cast<int>(slot));
    if (holders.size() == 1) shares[holders[0]].stable.set(slot);
    if (holders.size() <= 1) continue;
    // A node that is both a source and a target needs a round for each.
    if (shares[holders[0]].starts_later || std::any_of(holders.begin() + 1, holders.end(), is_source)) continue;
    for (const size_t node : holders) {
      shares[node].open.set(slot);
      shares[node].starts_later = node != holders[0];
    }
  }
  std::erase_if(shares, [](const Share& share) { return share.stable.none() && share.open.none(); });
  std::stable_partition(shares.begin(), shares.end(), [](const Share& share) { return !share.starts_later; });
  return shares;
}

SlotSet ChangedSlots(const SlotView& before, const SlotView& after) {
  const auto differing = [](const SlotView& a, const SlotView& b) {
    return (a.owned & ~b.owned) | MarksMissingIn(b.migrating, a.migrating) | MarksMissingIn(b.importing, a.importing);
  };
  if (before.id != after.id || before.epoch != after.epoch) return differing(before, {}) | differing(after, {});
  return differing(before, after) | differing(after, before);
}

SlotSet SetOf(const std::vector<status::SlotRange>& ranges) {
  SlotSet slots;
  for (const status::SlotRange& range : ranges)
    for (int slot = range.first; slot <= range.last; ++slot) slots.set(static_cast<size_t>(slot));
  return slots;
}

std::string SlotsText(const SlotSet& slots) {
  std::vector<status::SlotRange> ranges;
  cluster::ForEachRange(slots, [&](int first, int last) { ranges.push_back({first, last}); });
  return (slots.count() == 1 ? "slot " : "slots ") + status::RangesText(ranges);
}

}  // namespace tessera::tools
