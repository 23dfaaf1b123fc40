// Chooses the next step that gives slots to a shard. Private to the planner.
#pragma once

#include <optional>

#include "cluster/shape/layout.h"
#include "cluster/shape/planner.h"

namespace tessera::cluster::shape {

// Nothing if every shard has its share. The state is kWaiting if no shard can take the slots that it lacks.
std::optional<Plan> NextMove(const Observation& observation, const Shape& shape, const Layout& layout);

}  // namespace tessera::cluster::shape
