// Chooses the shard for a group of slots. The planner and `tessera-cluster colocate` share this pure function.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "cluster/colocation/groups.h"

namespace tessera::cluster::colocation {

struct Owner {
  SlotSet slots;
  bool leaves = false;   // it gives all its slots away
  bool is_full = false;  // it has no memory for more
};

struct Move {
  size_t from = 0, to = 0;  // indexes of the owners
  std::vector<Slot> slots;

  bool operator==(const Move&) const = default;
};

// The moves that bring `group` onto one shard that stays. There are none if it is there, or if every shard would exceed
// an equal share of the slots by more than the given percentage. `grouped` has the slots of all groups.
//
// The shard that has most of the group gets the rest. So each move confirms the choice for the next call.
std::vector<Move> Gather(const Group& group, const SlotSet& grouped, std::span<const Owner> owners,
                         int max_imbalance_percent);

}  // namespace tessera::cluster::colocation
