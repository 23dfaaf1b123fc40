// A large cluster with a declared shape loses a zone, and gets it back. ../README.md lists the checks.
#pragma once

#include <cstdint>

#include "tests/sim/life.h"

namespace tessera::sim {

// With an odd seed the zone's nodes return with their volumes, and with an even one they return empty. Seeds 3 and 4
// of every four replicate synchronously.
LifeResult RunLargeShape(uint64_t seed, bool trace, int nodes);

}  // namespace tessera::sim
