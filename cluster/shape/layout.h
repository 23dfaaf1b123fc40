// Which nodes and which shards the declared shape keeps. Private to the planner.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/shape/planner.h"

namespace tessera::cluster::shape {

inline constexpr int kSlotsAtOnce = 256;  // in one migration
inline constexpr int64_t kSameZoneCost = 1 << 20;

// Members that have a report.
using Members = std::vector<const Member*>;

std::set<NodeId> IdsOf(const Observation& observation);

struct Shard {
  const Member* primary = nullptr;
  // Together these are the primary and its replicas.
  Members staying = {}, leaving = {};

  int slots() const { return primary->report->slots; }
  int size() const { return static_cast<int>(staying.size()); }
  int copies() const { return size() + static_cast<int>(leaving.size()); }
  Members all() const;
};

Members StayingReplicas(const Shard& shard);

struct Layout {
  int wanted_shards = 0;         // the declared number, as far as the nodes allow
  std::vector<Shard> shards;     // that stay, and new ones without slots; fewer than wanted if no node is idle
  std::vector<Shard> dissolved;  // that give all their slots away
  Members staying;               // all nodes that the shape has a place for
  Members unplaced;              // those of them that are idle and in no shard
  Members spares;                // idle nodes that the shape has no place for, and that are not draining
  Members known_spares;          // those of them that belong to this deployment, as far as that is known
  Members strays;                // replicas of nodes that lead no shard
};

// How many replicas of this primary must have sync-eligible. Without one, a synchronous shard cannot fail over.
int EligibleReplicasWanted(const Report& primary, const Shape& shape);

// With `may_shrink` false, no shard is dissolved and only idle nodes count as draining.
Layout MakeLayout(const Observation& observation, const Shape& shape, bool may_shrink);

// Why the nodes that stay cannot do without the others. Empty if they can.
std::string ShrinkRefusal(const Layout& layout);

// The cost of a node's closeness to the others in `group`. One shared zone outweighs any number of shared hosts.
int64_t Closeness(const Member& node, const Members& group, const Member* except = nullptr);
int64_t Closeness(const Member& node, const Member& other);

// Compares runs of digits as numbers, so that "node-9" comes before "node-10".
bool NaturallyBefore(std::string_view a, std::string_view b);

}  // namespace tessera::cluster::shape
