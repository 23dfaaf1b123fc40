// One random run of a cluster with a declared shape. ../README.md lists the faults and the checks.
#pragma once

#include <cstdint>

#include "tests/sim/life.h"

namespace tessera::sim {

LifeResult RunWithDeclaredShape(uint64_t seed, bool trace);

}  // namespace tessera::sim
