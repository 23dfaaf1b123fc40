#include "cluster/failover/replica_migration.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster {
namespace {

// Just after a failover, the shard's own replicas are still on their way to the new primary.
constexpr Millis kMigrationDelayMs = 5000;
// A check counts the replicas of all primaries, so a large cluster skips most ticks.
constexpr Millis kCheckPauseMs = 100;
constexpr size_t kNodesPerCheckPause = 50;

}  // namespace

Decisions ReplicaMigration::OnTick() {
  const NodeView& me = view_.me();
  const NodeView* mine = view_.nodes.PrimaryOf(me);
  if (mine == nullptr || !view_.state_ok || !view_.options.allow_replica_migration) return {};
  if (view_.now < next_check_ms_) return {};
  next_check_ms_ = view_.now + kCheckPauseMs * static_cast<Millis>(view_.nodes.size() / kNodesPerCheckPause);
  std::map<NodeId, int> working;  // replicas, by primary
  int mine_reachable = 0;
  for (const NodeView* node : view_.nodes.all()) {
    if (!IsReplica(*node) || node->primary.empty() || Failed(*node)) continue;
    ++working[node->primary];
    if (node->primary == mine->id && !Suspected(*node)) ++mine_reachable;
  }
  int most = 0;
  std::map<NodeId, Millis> before = std::exchange(orphaned_since_ms_, {});
  for (const NodeView* node : view_.nodes.all()) {
    if (!IsPrimary(*node) || Failed(*node)) continue;
    most = std::max(most, working[node->id]);
    // A primary without kMigrateTo never had a replica, and is meant to have none.
    if (node->slot_count > 0 && node->is(kMigrateTo) && working[node->id] == 0)
      orphaned_since_ms_[node->id] = before.try_emplace(node->id, view_.now).first->second;
  }
  if (orphaned_since_ms_.empty() || most < 2 || Failed(*mine) || working[mine->id] != most) return {};
  if (mine_reachable <= std::max(view_.options.migration_barrier, view_.options.min_replicas_to_write)) return {};
  const auto may_move = [&](const NodeView* node) {
    const NodeView* primary = IsReplica(*node) && !Failed(*node) ? view_.nodes.PrimaryOf(*node) : nullptr;
    return primary != nullptr && IsPrimary(*primary) && working[primary->id] == most && node->id < me.id &&
           !in_sync_.IsNeededForWrites(*node);
  };
  if (in_sync_.IsNeededForWrites(me) || std::ranges::any_of(view_.nodes.all(), may_move)) return {};
  const auto& [id, since_ms] = *orphaned_since_ms_.begin();
  if (view_.now - since_ms <= kMigrationDelayMs) return {};
  const NodeView* target = view_.nodes.Find(id);
  return {Notice("Migrating to primary {}, which has no working replica left", NodeName(*target)),
          decide::Follow{target}};
}

}  // namespace tessera::cluster
