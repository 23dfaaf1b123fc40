// Groups of slots that requests use together, and that should therefore be on one shard. Values only.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster::colocation {

inline constexpr size_t kGroupSlotsMax = 128;
inline constexpr size_t kGroupedSlotsMax = 2048;  // of all groups
// Over all nodes. It is low, because locks across a slow network hold a busy queue to a few dozen requests a second.
inline constexpr uint32_t kBusyRequestsPerS = 10;

struct Group {
  std::vector<Slot> slots;  // ascending, at least two
  uint32_t requests_per_s = 0;

  auto operator<=>(const Group&) const = default;
};
using Groups = std::vector<Group>;

// Joins the groups that share a slot, and adds their rates. A group is left out if it would exceed a limit together
// with those before it.
Groups Join(const Groups& groups);
Groups JoinBusiestFirst(Groups groups);
// The groups that are worth moving, from those that all nodes have counted.
Groups BusyGroups(Groups counted);

SlotSet SlotsOf(const Groups& groups);

// "5+70+900@40 6+8@25"
std::string GroupsText(const Groups& groups);
// False unless Join could have returned these groups.
bool ParseGroups(std::string_view text, Groups& groups);

}  // namespace tessera::cluster::colocation
