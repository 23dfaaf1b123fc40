// What an operator can do so that the loss of a zone or host is survived (survival.h). A command or an option is named
// only if it would have that effect on the present nodes.
#pragma once

#include <string>

#include "server/status/topology.h"

namespace tessera::status {

// Of two zones or hosts, one has at least half of the voters.
inline constexpr size_t kPlacesForMajority = 3;

// The loss of `place` would take the majority.
std::string RemedyForMajority(const Topology& topology, const Places& places, const std::string& place);
// The shard has no replica that can take over outside the place of its primary.
std::string RemedyForShard(const Topology& topology, const Places& places, const ShardMembers& shard,
                           const std::string& shard_name);

}  // namespace tessera::status
