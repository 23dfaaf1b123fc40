// Decides whether the cluster is in a state in which a step is safe. steps.cc then chooses the step.
#include "cluster/shape/planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>

#include "cluster/shape/layout.h"
#include "cluster/shape/steps.h"

namespace tessera::cluster::shape {
namespace {

const Member& ObserverOf(const Observation& observation) {
  return *std::ranges::find(observation.members, observation.observer, &Member::id);
}

int CountOwnedSlots(const Observation& observation) {
  int slots = 0;
  for (const Member& member : observation.members) slots += member.slots;
  return slots;
}

Plan AwaitReport(const Member& member, const std::string& problem) {
  return {State::kWaiting, fmt::format("no report from {}: {}", member.label, problem)};
}

std::optional<Plan> FindLostVoter(const Observation& observation) {
  for (const Member& member : observation.members)
    if (!observation.has_majority && member.listed && member.replaced && member.slots == 0)
      return Plan{State::kWaiting,
                  fmt::format("the voters have no majority, and another node has the name or address of "
                              "{}. If the old node is gone for good, run CLUSTER FORGET {} on every node",
                              member.label, member.id.view())};
  return std::nullopt;
}

std::optional<Plan> FindOutage(const Observation& observation) {
  if (std::optional<Plan> plan = FindLostVoter(observation)) return plan;
  for (const Member& member : observation.members) {
    if (!member.down || member.slots == 0) continue;
    const bool has_copy = std::ranges::any_of(observation.members, [&](const Member& other) {
      return !other.down && (other.report ? other.report->primary : other.primary) == member.id;
    });
    if (has_copy) return Plan{State::kWaiting, fmt::format("{} is down, and no replica has taken over", member.label)};
    return Plan{State::kWaiting, fmt::format("{} is down and holds the only copy of {} slots. Start it, or give up its "
                                             "data with CLUSTER FORGET {}",
                                             member.label, member.slots, member.id.view())};
  }
  // The nodes on the other side of a partition may have elected new primaries.
  if (!ObserverOf(observation).report->serves && CountOwnedSlots(observation) == kSlotCount)
    return Plan{State::kWaiting, "this node has not reached a majority of the voters"};
  return std::nullopt;
}

std::optional<Plan> FindMissingReport(const Observation& observation) {
  for (const Member& member : observation.members)
    if (!member.down && !member.report) return AwaitReport(member, member.problem);
  return std::nullopt;
}

std::optional<Plan> FindAwaitedReplica(const Observation& observation) {
  for (const Member& primary : observation.members) {
    if (!primary.report || primary.report->busy != kComparesWithReplicas) continue;
    for (const Member& member : observation.members)
      if (member.down && member.shard == primary.shard)
        return Plan{State::kWaiting,
                    fmt::format("{} has restarted, and {} may have more data. Start that node, or give "
                                "up its data with CLUSTER FORGET {}",
                                primary.label, member.label, member.id.view())};
  }
  return std::nullopt;
}

// No step is based on a view that some node does not share.
std::optional<Plan> FindUnsettledNode(const Observation& observation) {
  const Report& own = *ObserverOf(observation).report;
  for (const Member& member : observation.members)
    if (member.report && !member.report->busy.empty())
      return Plan{State::kWorking, fmt::format("{} {}", member.label, member.report->busy)};
  const std::set<NodeId> ids = IdsOf(observation);
  for (const Member& member : observation.members) {
    if (!member.report) continue;
    const Report& report = *member.report;
    // A replica cannot forget its primary. If the others have forgotten that node, the plan releases the replica.
    const bool follows_member = ids.contains(report.primary);
    if (report.members != own.members || report.owners != own.owners || report.coordinator != own.coordinator ||
        report.slots != member.slots || (follows_member && report.primary != member.primary))
      return Plan{State::kWorking,
                  fmt::format("waiting for {} to share this node's view of the cluster", member.label)};
  }
  return std::nullopt;
}

// Slots without an owner may have one that this node does not know. docs/internals/declared-shape.md has the proof.
std::optional<Plan> FindObstacleToClaims(const Observation& observation, const Shape& shape, const Layout& layout) {
  const int owned = CountOwnedSlots(observation);
  if (owned == kSlotCount) return std::nullopt;
  const auto wait_for = [](const NodeId& id) {
    return Plan{State::kWaiting, fmt::format("slots have no owner, and the node {0} is down. Start it, or run CLUSTER "
                                             "FORGET {0}",
                                             id.view())};
  };
  for (const Member& member : observation.members) {
    if (member.down) return wait_for(member.id);
    if (!member.report->unreachable.empty()) return wait_for(member.report->unreachable.front());
  }
  if (!observation.seeds_problem.empty()) return Plan{State::kWaiting, observation.seeds_problem};
  if (owned == 0 && static_cast<int>(layout.staying.size()) < shape.nodes())
    return Plan{State::kWaiting, fmt::format("the shape needs {} nodes, and {} have found each other", shape.nodes(),
                                             layout.staying.size())};
  return std::nullopt;
}

// The declared shape, unless its shards would refuse writes. The present shards are then kept and repaired.
Shape WritableShape(const Observation& observation, Shape shape) {
  const bool formed = CountOwnedSlots(observation) > 0;
  int owners = 0, min_replicas = 0;
  for (const Member& member : observation.members) {
    owners += member.slots > 0 ? 1 : 0;
    if (member.report && (member.slots > 0 || !formed))
      min_replicas = std::max(min_replicas, member.report->min_replicas);
  }
  if (shape.replicas >= min_replicas) return shape;
  return {formed ? owners : shape.shards, min_replicas};
}

Role RoleOnBus(const Member& member) {
  return member.slots > 0 ? Role::kPrimary : member.primary.empty() ? Role::kSpare : Role::kReplica;
}

std::vector<Role> RelayRoles(const Observation& observation, const Verdict& verdict) {
  const std::set<NodeId> joining(verdict.joining.begin(), verdict.joining.end());
  const std::set<NodeId> draining(verdict.draining.begin(), verdict.draining.end());
  const auto role_of = [&](const Member& member) {
    if (member.down) return Role::kFailed;
    const Role role = RoleOnBus(member);
    if (member.id == observation.observer ? member.report->draining : draining.contains(member.id))
      return role == Role::kSpare ? Role::kDrained : Role::kDraining;
    return role == Role::kSpare && joining.contains(member.id) ? Role::kJoining : role;
  };
  std::vector<Role> roles;
  for (const Member& member : observation.members) roles.push_back(role_of(member));
  return roles;
}

std::vector<Role> AssignRoles(const Observation& observation, const Shape& shape, const Layout& layout) {
  const bool has_vacancy = layout.shards.empty() || std::ranges::any_of(layout.shards, [&](const Shard& shard) {
                             return shard.size() < shape.copies();
                           });
  const auto role_of = [&](const Member& member) {
    if (member.down) return Role::kFailed;
    if (!member.report) return RoleOnBus(member);
    const Report& report = *member.report;
    if (report.draining) return report.idle() ? Role::kDrained : Role::kDraining;
    if (!report.idle()) return report.replica ? Role::kReplica : Role::kPrimary;
    const bool leads = std::ranges::count(layout.shards, &member, &Shard::primary) != 0;
    return leads || (has_vacancy && std::ranges::count(layout.unplaced, &member) != 0) ? Role::kJoining : Role::kSpare;
  };
  std::vector<Role> roles;
  for (const Member& member : observation.members) roles.push_back(role_of(member));
  return roles;
}

}  // namespace

std::string_view NameOf(State state) {
  constexpr std::array kNames = {"off", "forming", "working", "waiting", "paused", "done"};
  return kNames[static_cast<size_t>(state)];
}

std::string_view NameOf(Role role) {
  constexpr std::array kNames = {"primary", "replica", "joining", "spare", "draining", "drained", "failed"};
  return kNames[static_cast<size_t>(role)];
}

bool AllColocate(const Observation& observation) {
  return std::ranges::all_of(observation.members, [](const Member& member) {
    return member.down || (member.report && member.report->colocates);
  });
}

std::string DrainRefusal(const Observation& observation, const Shape& shape) {
  return ShrinkRefusal(MakeLayout(observation, WritableShape(observation, shape), /*may_shrink=*/true));
}

Plan MakePlan(const Observation& observation, const Declaration& declaration) {
  if (declaration.shape.shards == 0) return {};
  const Shape shape = WritableShape(observation, declaration.shape);
  Layout layout = MakeLayout(observation, shape, /*may_shrink=*/true);
  const std::string refusal = ShrinkRefusal(layout);
  // Repairs go on although the cluster cannot shrink.
  if (!refusal.empty()) layout = MakeLayout(observation, shape, /*may_shrink=*/false);

  std::optional<Plan> obstacle = FindAwaitedReplica(observation);
  if (!obstacle) obstacle = FindOutage(observation);
  if (!obstacle) obstacle = FindMissingReport(observation);
  if (!obstacle) obstacle = FindUnsettledNode(observation);
  if (!obstacle) obstacle = FindObstacleToClaims(observation, shape, layout);
  Plan plan = obstacle ? std::move(*obstacle) : NextStep(observation, shape, layout);
  if (!obstacle && !refusal.empty() && plan.state != State::kWorking)
    plan = {State::kWaiting, "cannot shrink: " + refusal};
  const bool repairs = obstacle || plan.state == State::kWorking;
  if (shape != declaration.shape && (!repairs || CountOwnedSlots(observation) == 0))
    plan = {State::kWaiting, fmt::format("the shape has {} replicas per shard, but min-sync-replicas or "
                                         "min-replicas-to-write requires {} to accept writes",
                                         declaration.shape.replicas, shape.replicas)};

  if (plan.steps.size() > 1) plan.detail += fmt::format(", and {} more", plan.steps.size() - 1);
  if (CountOwnedSlots(observation) == 0) plan.state = State::kForming;
  if (declaration.paused) plan = {State::kPaused, std::move(plan.detail)};
  plan.roles = AssignRoles(observation, shape, layout);
  return plan;
}

Plan RelayPlan(const Observation& observation, const Declaration& declaration, const Verdict& verdict, bool is_current,
               const std::string& problem) {
  const Member& coordinator =
      *std::ranges::find(observation.members, ObserverOf(observation).report->coordinator, &Member::id);
  Plan plan = {State::kWorking, fmt::format("waiting for the coordinator {}", coordinator.label)};
  if (is_current) plan = {verdict.state, verdict.detail};
  if (!problem.empty()) plan = AwaitReport(coordinator, problem);
  // A waiting coordinator has the better reason, unless it joined after voters were lost and so does not list them.
  const bool coordinator_waits = is_current && problem.empty() && verdict.state == State::kWaiting;
  plan = (coordinator_waits ? FindLostVoter(observation) : FindOutage(observation)).value_or(plan);
  if (CountOwnedSlots(observation) == 0) plan.state = State::kForming;
  if (declaration.paused) plan.state = State::kPaused;
  plan.roles = RelayRoles(observation, verdict);
  return plan;
}

}  // namespace tessera::cluster::shape
