// A node may take over slots only when every replica that could replace it has their keys. The source deletes its copy
// after the hand-over, so a failover to a replica without them would lose the whole slots.
#pragma once

#include <cstdint>

#include "cluster/core.h"

namespace tessera {

class Replicas;

// A replica of this node that could be elected and has not acknowledged `offset`, connected or not. Null if there is
// none.
const cluster::NodeView* ElectableReplicaBehind(const cluster::Core& core, const Replicas& replicas, int64_t offset,
                                                int64_t now_ms);

}  // namespace tessera
