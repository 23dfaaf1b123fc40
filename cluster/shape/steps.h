// Chooses the next step for a cluster whose nodes agree and are not busy. Private to the planner.
#pragma once

#include "cluster/shape/layout.h"
#include "cluster/shape/planner.h"

namespace tessera::cluster::shape {

// The state is kWorking, kWaiting or kDone. The roles are left empty.
Plan NextStep(const Observation& observation, const Shape& shape, const Layout& layout);

// For a member with a report.
Plan StepFor(const Member& member, Step::Kind kind, std::string detail, const NodeId& other = {}, int slots = 0);
Plan FailOver(const Member& replica, const Shard& shard, std::string_view why);

}  // namespace tessera::cluster::shape
