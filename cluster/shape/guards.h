// The checks that keep a step from making things worse: no step stops a shard's writes, causes evictions, or weakens
// the durability of a slot. Private to the planner.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cluster/shape/layout.h"
#include "cluster/shape/planner.h"

namespace tessera::cluster::shape {

inline bool IsSynced(const Member* member) { return member->report->synced; }
inline bool IsEligible(const Member* member) { return member->report->sync_eligible; }

// Whether its primary may admit this replica to the in-sync set.
inline bool CanConfirm(const Member* member) { return IsEligible(member) && member->report->durability.synchronous(); }

// Names an option in which `node` promises less than `holder`. Empty if there is none.
std::string WeakerDurability(const Member& node, const Member& holder);

bool HasRoomFor(const Member& node, uint64_t data_bytes);
// Whether `node` could hold the data of `primary`. A full cache fits into every node with the same limit.
bool HasRoomInPlaceOf(const Member& node, const Member& primary);

// Whether the shard has the replicas that its primary needs to accept writes, once they have synchronised.
bool HasEnoughReplicas(const Shard& shard);
// The same if this replica left.
bool HasEnoughReplicasWithout(const Shard& shard, const Member& replica);
// Whether the shard still accepts writes right after this replica has left it.
bool CanSpare(const Shard& shard, const Member& replica);

// Why this replica must not take over. Empty if it may.
std::string FailoverRefusal(const Shard& shard, const Member& replica);

// What keeps slots with `bytes` of data from moving. The state is kWorking if it will pass by itself.
std::optional<Plan> FindObstacleToMove(const Shard& from, const Shard& to, uint64_t bytes, const Shape& shape);

}  // namespace tessera::cluster::shape
