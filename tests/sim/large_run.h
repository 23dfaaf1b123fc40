// A cluster of many nodes in three zones loses one zone, with all checks of the world. The run counts what that costs
// each surviving node: messages, bytes and saves.
#pragma once

#include <cstdint>

#include "tests/sim/life.h"

namespace tessera::sim {

// The seed decides who votes (odd: spread voters, even: the primaries), and whether the zone's processes are killed,
// which closes their sockets (seeds 1 and 2, 5 and 6 ...), or lose their power.
LifeResult RunLargeCluster(uint64_t seed, bool trace, int nodes);

}  // namespace tessera::sim
