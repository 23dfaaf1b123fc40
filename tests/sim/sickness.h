// A run with one sick node that stays sick: its disk is slow, hangs or is full, a path from it is cut, it stutters, its
// clock is wrong, or it is a dead replica. The other shards fail over and move slots meanwhile. The checks apply while
// the fault lasts.
#pragma once

#include <cstdint>

#include "tests/sim/life.h"

namespace tessera::sim {

LifeResult RunWithSickNode(uint64_t seed, bool trace);

}  // namespace tessera::sim
