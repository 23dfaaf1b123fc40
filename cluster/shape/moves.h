// Chooses the next steps that give slots to shards. Private to the planner.
#pragma once

#include <optional>

#include "cluster/shape/layout.h"
#include "cluster/shape/planner.h"

namespace tessera::cluster::shape {

// Nothing if every shard has its share. The state is kWaiting if no shard can take the slots that it lacks.
std::optional<Plan> NextMove(const Observation& observation, const Shape& shape, const Layout& layout);

// The next migration that brings a group of slots onto one shard. While shards are dissolved, it only takes groups off
// those. The plan never waits for such a step: a group that cannot move is skipped.
std::optional<Plan> NextGathering(const Observation& observation, const Shape& shape, const Layout& layout);

}  // namespace tessera::cluster::shape
