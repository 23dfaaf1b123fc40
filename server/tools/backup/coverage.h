// Decides which node's snapshot provides each slot of a backup, so that the backup has every key once although slots
// move. It uses no sockets.
//
// The nodes take their snapshots at different moments. A slot that moves in between could be in both snapshots, or in
// neither. So a backup runs in rounds. Each round reads every primary's own view of its slots, starts the snapshots,
// and reads the views again. The round covers the slots that no view has changed for, and leaves the others to the
// next.
//
// - A slot that is not open comes from its owner alone. That discards what the target of an atomic migration has
//   received so far, and what a former owner has not deleted yet.
// - The keys of an open slot move only from the source to the target. So the target starts its snapshot after the
//   source: a key that has left the source before the first snapshot is on the target for the second. A key that is in
//   both comes from the source.
// - A slot may leave a node and return between the two readings. The node then has a new config epoch, so a change of
//   the epoch counts as a change of all its slots.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "cluster/base/types.h"
#include "server/status/replies.h"

namespace tessera::tools {

using cluster::SlotSet;

// A primary's own view. A server outside a cluster owns all slots.
struct SlotView {
  std::string id;
  uint64_t epoch = 0;
  SlotSet owned = {};
  std::map<int, std::string> migrating = {}, importing = {};  // the other node by slot
};

// The slots that one snapshot provides.
struct Share {
  size_t node = 0;            // an index of the views
  bool starts_later = false;  // after all shares without this flag have started
  SlotSet stable = {};
  SlotSet open = {};  // other shares have keys of these slots too
};

// Shares for as many of the wanted slots as one round can cover. Those that start later come last.
std::vector<Share> PlanRound(std::span<const SlotView> views, const SlotSet& wanted);
// The slots that a round cannot cover because of this node.
SlotSet ChangedSlots(const SlotView& before, const SlotView& after);

SlotSet SetOf(const std::vector<status::SlotRange>& ranges);
std::string SlotsText(const SlotSet& slots);

}  // namespace tessera::tools
