// One random run with synchronous replication: a small cluster or a failover group, a few seconds of dense faults.
//
// A value is "visible" once a primary has committed it in a slot that it serves: from then on it may have been
// acknowledged or read. Every later commit in that slot, and the owner at the end, must have it. A loss is excused only
// if every in-sync copy has lost the value with its data, or after CLUSTER FAILOVER FORCE or TAKEOVER.
#pragma once

#include <cstdint>

#include "tests/sim/life.h"

namespace tessera::sim {

// With `asynchronous`, the nodes run without the option and commit at once. The checks must then find losses.
LifeResult RunWithSyncReplication(uint64_t seed, bool trace, bool asynchronous = false);

}  // namespace tessera::sim
