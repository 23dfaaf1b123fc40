// A run in which a host with several nodes is lost: they are killed, lose power or freeze in the same instant. In most
// runs, all links and all disks have the same steady delay, so that chance does not separate the candidates. Every
// shard must get a successor within a bounded time and number of epochs. The host then returns, and another is lost.
#pragma once

#include <cstdint>

#include "tests/sim/life.h"

namespace tessera::sim {

LifeResult RunWithLostHosts(uint64_t seed, bool trace);

}  // namespace tessera::sim
