#include "cluster/colocation/kept_groups.h"

#include <utility>

namespace tessera::cluster::colocation {

void GroupKeeper::Update(Millis now, Groups counted, KeptGroups& kept) {
  if (counted.empty() && kept.groups.empty()) return;
  const SlotSet used = SlotsOf(counted), grouped = SlotsOf(kept.groups);
  std::erase_if(used_ms_, [&](const auto& entry) { return used[entry.first] || !grouped[entry.first]; });
  const auto has_expired = [&](Slot slot) {
    return now - used_ms_.try_emplace(slot, now).first->second > kKeptUnusedMs;
  };
  Groups groups = kept.groups;
  for (Group& group : groups) std::erase_if(group.slots, has_expired);
  for (Group& group : BusyGroups(std::move(counted))) groups.push_back({std::move(group.slots)});
  groups = Join(groups);
  if (groups != kept.groups) kept = {kept.version + 1, std::move(groups)};
}

}  // namespace tessera::cluster::colocation
