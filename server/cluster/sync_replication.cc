#include "server/cluster/sync_replication.h"

#include <algorithm>

#include "server/config/config.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/execution_unit.h"
#include "server/net/event_loop.h"
#include "server/replication/primary_link.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {

void SyncReplication::FollowCore(const cluster::Core& core) {
  const cluster::InSyncState& state = core.in_sync();
  CommitTracker& commits = services_.commits;
  if (commits.on() && (core.me().is(cluster::kReplica) || state.reign != reign_)) {
    if (services_.unit.under_way()) return;  // the reply of the running command must fail too
    commits.Abandon();
  }
  reign_ = state.reign;
  if (state.on != commits.on()) state.on ? commits.Start() : commits.Stop();
}

void SyncReplication::EndIteration(const cluster::Core& core) {
  FollowCore(core);
  const cluster::InSyncState& state = core.in_sync();
  if (PrimaryLink* link = services_.replication.primary()) {
    const bool confirms =
        state.confirms && services_.config.sync_eligible && link->node_id() == core.me().primary.view();
    link->Confirm(confirms ? core.self().view() : std::string_view(), state.incarnation);
  }
  CommitTracker& commits = services_.commits;
  if (!commits.on()) return;
  const int64_t now_ms = loop_.now().mono_ms();
  if (commits.CloseBatch(now_ms)) loop_.Post([] {});
  // The lease matters only after a forced failover, which this node would not notice otherwise.
  const bool leased = !core.in_doubt() && (core.me().slot_count == 0 || now_ms <= core.lease_until_ms());
  commits.Commit(leased ? ConfirmedOffset(state) : std::nullopt, now_ms, services_.config.cluster_node_timeout);
}

std::optional<int64_t> SyncReplication::ConfirmedOffset(const cluster::InSyncState& state) const {
  if (!state.may_commit || services_.replication.is_replica()) return std::nullopt;
  int64_t offset = INT64_MAX;
  for (const cluster::NodeId& id : state.required) {
    int64_t confirmed = -1;
    for (const Session* session : services_.replication.replicas().all())
      if (session->replica->node_id == id.view()) confirmed = session->replica->confirmed;
    offset = std::min(offset, confirmed);
  }
  return offset;
}

cluster::Confirmations SyncReplication::Confirmations() const {
  cluster::Confirmations confirmations = {.offset = services_.replication.offset()};
  for (const Session* session : services_.replication.replicas().all()) {
    const Session::ReplicaSide& side = *session->replica;
    if (!cluster::NodeId::IsValid(side.node_id) || side.confirmed < 0) continue;
    // A replica's broken connection may outlive its next one. The later one counts.
    const cluster::NodeId id(side.node_id);
    std::erase_if(confirmations.replicas, [&](const auto& earlier) { return earlier.id == id; });
    confirmations.replicas.push_back({id, side.incarnation, side.confirmed});
  }
  return confirmations;
}

std::string_view SyncReplication::WriteRefusal(const cluster::Core& core) const {
  if (!core.in_sync().may_commit) return "CLUSTERDOWN The voters have not recorded this primary's in-sync set";
  if (!core.in_sync().may_write) return "CLUSTERDOWN Fewer replicas are in sync than min-sync-replicas requires";
  if (services_.commits.timed_out()) return "CLUSTERDOWN Earlier writes are not confirmed by the in-sync replicas";
  return {};
}

}  // namespace tessera
