// The cost of commands by key and by slot, while HOTKEYS or CLUSTER SLOT-STATS collects it. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"
#include "server/records/hot_keys.h"

namespace tessera {

struct KeyUsage {
  HotKeys hot_keys;
  std::vector<CommandCost> slots;  // empty: nobody counts them
  // How many replicas receive each propagated byte.
  std::function<size_t()> replica_count = [] { return size_t{0}; };
  cluster::NodeId counted_primary;  // the owner of the slots that have statistics

  void CountSlots(bool on) {
    if (on == slots.empty()) slots = std::vector<CommandCost>(on ? cluster::kSlotCount : 0);
  }
  bool wanted() const { return hot_keys.on() || !slots.empty(); }

  void ResetSlots() { slots.assign(slots.size(), {}); }
  // A slot's statistics start again when it changes its owner. `primary` is that of this node's shard.
  void ResetSlotsExcept(const cluster::NodeId& primary, const cluster::SlotSet& owned);
  // A message of a shard channel was sent to so many subscribers.
  // Only while `slots` is not empty.
  void CountShardMessage(uint16_t slot, std::string_view channel, std::string_view message, size_t subscribers);
};

}  // namespace tessera
