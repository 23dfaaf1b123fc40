// A run without crashes: six nodes suffer loss, delay and pauses, each shorter than the node timeout. Every
// election that is won there is a failover that nobody needed.
#pragma once

#include <cstdint>

#include "tests/sim/life.h"

namespace tessera::sim {

LifeResult LiveWithBlips(uint64_t seed, bool trace);

}  // namespace tessera::sim
