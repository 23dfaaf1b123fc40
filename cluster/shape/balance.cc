#include "cluster/shape/balance.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "cluster/shape/guards.h"
#include "cluster/shape/steps.h"

namespace tessera::cluster::shape {
namespace {

// The change in cost among `primaries` if `replica` takes over.
int64_t CostOfFailover(const Member& replica, const Shard& shard, const Members& primaries) {
  return Closeness(replica, primaries, shard.primary) - Closeness(*shard.primary, primaries);
}

Plan FailOverWhenSettled(const Member& replica, const Shard& shard) {
  if (replica.report->settled) return FailOver(replica, shard, "to balance the primaries");
  return {State::kWorking, fmt::format("waiting for {} to settle before it takes over", replica.label)};
}

}  // namespace

// A failover that does not lower the cost is still made if it does so together with a second failover.
std::optional<Plan> NextBalancing(const Layout& layout) {
  Members primaries;
  for (const Shard& shard : layout.shards) primaries.push_back(shard.primary);
  std::vector<std::tuple<const Shard*, const Member*, int64_t>> candidates;
  for (const Shard& shard : layout.shards) {
    for (const Member* replica : StayingReplicas(shard)) {
      const Report &own = *replica->report, &primary = *shard.primary->report;
      const bool keeps_eligible = primary.sync_eligible || !primary.durability.synchronous();
      if (own.electable && own.volunteers && (own.zone != primary.zone || own.host != primary.host) && keeps_eligible &&
          FailoverRefusal(shard, *replica).empty())
        candidates.emplace_back(&shard, replica, CostOfFailover(*replica, shard, primaries));
    }
  }
  std::ranges::stable_sort(candidates, {}, [](const auto& candidate) { return std::get<int64_t>(candidate); });
  for (const auto& [shard, replica, cost] : candidates) {
    if (cost < 0) return FailOverWhenSettled(*replica, *shard);
    const Members added = {replica}, removed = {shard->primary};
    for (const auto& [next_shard, next, next_cost] : candidates)
      if (next_shard != shard &&
          cost + next_cost + CostOfFailover(*next, *next_shard, added) < CostOfFailover(*next, *next_shard, removed))
        return FailOverWhenSettled(*replica, *shard);
  }
  return {};
}

}  // namespace tessera::cluster::shape
