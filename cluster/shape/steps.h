// Chooses the next steps for a cluster whose nodes agree and are not busy. Private to the planner.
#pragma once

#include <optional>

#include "cluster/shape/layout.h"
#include "cluster/shape/planner.h"

namespace tessera::cluster::shape {

// Each failover and each migration takes a new epoch. Those that collide must try again while writes are paused.
inline constexpr size_t kEpochsAtOnce = 8;

// The state is kWorking, kWaiting or kDone. The roles are left empty.
Plan NextStep(const Observation& observation, const Shape& shape, const Layout& layout);

// For a member with a report.
Plan StepFor(const Member& member, Step::Kind kind, std::string detail, const NodeId& other = {}, int slots = 0);
Plan FailOver(const Member& replica, const Shard& shard, std::string_view why);

// Adds the one step of `next` to those of `plan`. A plan without a step counts only while there is no other.
void AddStep(std::optional<Plan>& plan, Plan next);
inline size_t CountSteps(const std::optional<Plan>& plan) { return plan ? plan->steps.size() : 0; }

}  // namespace tessera::cluster::shape
