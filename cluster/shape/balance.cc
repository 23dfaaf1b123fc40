#include "cluster/shape/balance.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <vector>

#include "cluster/shape/crowd.h"
#include "cluster/shape/guards.h"
#include "cluster/shape/steps.h"

namespace tessera::cluster::shape {
namespace {

struct Successor {
  const Shard* shard;
  const Member* replica;
  int64_t cost;
};

// The change in cost among `primaries`, which include the shard's own, if `replica` takes over.
int64_t CostOfFailover(const Member& replica, const Shard& shard, const Crowd& primaries) {
  return primaries.ClosenessOfOutsider(replica) - Closeness(replica, *shard.primary) -
         primaries.ClosenessOfMember(*shard.primary);
}

// What the failover of `first` adds to the cost of that of `second`.
int64_t CostOfBoth(const Successor& first, const Successor& second) {
  const auto change_near = [&second](const Member& node) {
    return Closeness(*second.replica, node) - Closeness(*second.shard->primary, node);
  };
  return change_near(*first.replica) - change_near(*first.shard->primary);
}

// The cheapest come first.
std::vector<Successor> FindSuccessors(const Layout& layout, const Crowd& primaries) {
  std::vector<Successor> successors;
  for (const Shard& shard : layout.shards) {
    for (const Member* replica : StayingReplicas(shard)) {
      const Report &own = *replica->report, &primary = *shard.primary->report;
      const bool keeps_eligible = primary.sync_eligible || !primary.durability.synchronous();
      if (own.electable && own.volunteers && (own.zone != primary.zone || own.host != primary.host) && keeps_eligible &&
          FailoverRefusal(shard, *replica).empty())
        successors.push_back({&shard, replica, CostOfFailover(*replica, shard, primaries)});
    }
  }
  std::ranges::stable_sort(successors, {}, &Successor::cost);
  return successors;
}

Plan FailOverWhenSettled(const Successor& successor) {
  const Member& replica = *successor.replica;
  if (replica.report->settled) return FailOver(replica, *successor.shard, "to balance the primaries");
  return {State::kWorking, fmt::format("waiting for {} to settle before it takes over", replica.label)};
}

}  // namespace

std::optional<Plan> NextBalancing(const Layout& layout) {
  Crowd primaries;
  for (const Shard& shard : layout.shards) primaries.Add(*shard.primary);
  const std::vector<Successor> successors = FindSuccessors(layout, primaries);
  std::optional<Plan> plan;
  std::set<const Shard*> changed;
  for (const Successor& successor : successors) {
    const auto& [shard, replica, cost] = successor;
    if (cost >= 0 || changed.size() == kEpochsAtOnce) break;
    if (changed.contains(shard) || CostOfFailover(*replica, *shard, primaries) >= 0) continue;
    AddStep(plan, FailOverWhenSettled(successor));
    changed.insert(shard);
    primaries.Remove(*shard->primary);
    primaries.Add(*replica);
  }
  if (plan) return plan;
  // A failover that does not lower the cost is still made if it does so together with a second failover.
  for (const Successor& first : successors)
    for (const Successor& second : successors)
      if (second.shard != first.shard && first.cost + second.cost + CostOfBoth(first, second) < 0)
        return FailOverWhenSettled(first);
  return std::nullopt;
}

}  // namespace tessera::cluster::shape
