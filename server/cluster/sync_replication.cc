#include "server/cluster/sync_replication.h"

#include <algorithm>
#include <utility>

#include "cluster/saving/held_effects.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/context.h"
#include "server/execution/execution_unit.h"
#include "server/execution/reply_later.h"
#include "server/net/event_loop.h"
#include "server/replication/primary_link.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {
namespace {

// The connection whose confirmations count for a replica, or null. A broken connection may outlive the next one, so
// the later one counts.
const Session* ConnectionOf(std::string_view node_id, const Services& services) {
  const Session* latest = nullptr;
  for (const Session* session : services.replication.replicas().all())
    if (session->replica->node_id == node_id) latest = session;
  return latest;
}

}  // namespace

void SyncReplication::FollowCore(const cluster::Core& core) {
  const cluster::InSyncState& state = core.in_sync();
  CommitTracker& commits = services_.commits;
  if (commits.on() && (core.me().is(cluster::kReplica) || state.reign != reign_)) {
    if (services_.unit.under_way()) return;  // the reply of the running command must fail too
    commits.Abandon();
    EndChecks(false);
  }
  reign_ = state.reign;
  if (state.on == commits.on()) return;
  state.on ? commits.Start() : commits.Stop();
  if (state.on) stale_copies_.Suspect(core.Migrating(), /*may_be_outdated=*/!state.has_all_writes);
}

void SyncReplication::EndIteration(const cluster::Core& core) {
  FollowCore(core);
  const cluster::InSyncState& state = core.in_sync();
  // A commit may rely on the marks of open slots, which are in nodes.conf.
  const bool saved = !services_.bus->unsaved().own_state;
  if (PrimaryLink* link = services_.replication.primary()) {
    const bool confirms = state.confirms && services_.config.sync_eligible &&
                          link->node_id() == core.me().primary.view() && core.IsAcceptedByPrimary();
    if (confirms && !saved) {
      link->HoldConfirmation();
    } else {
      link->Confirm(confirms ? core.self().view() : std::string_view(), state.incarnation);
    }
  }
  CommitTracker& commits = services_.commits;
  if (!claimers_.empty()) WakeClaimers(core);
  if (!commits.on()) return EndChecks(!core.me().is(cluster::kReplica));
  StartChecks();
  const int64_t now_ms = loop_.now().mono_ms();
  if (commits.CloseBatch(now_ms)) loop_.Post([] {});
  // The lease matters only after a forced failover, which this node would not notice otherwise.
  const bool leased = !core.in_doubt() && (core.me().slot_count == 0 || now_ms <= core.lease_until_ms());
  commits.Commit(leased && saved ? ConfirmedOffset(state) : std::nullopt, now_ms,
                 services_.config.cluster_node_timeout);
  commits.set_refuses_writes(!WriteRefusal(core).empty());
  EndChecks(commits.timed_out() ? std::optional(false) : std::nullopt);
}

void SyncReplication::StartChecks() {
  // The offset must not move while a replica catches up for a manual failover.
  if (checks_.empty() || checks_.back().position || services_.clients.paused_for(Clients::PauseReason::kFailover))
    return;
  const std::string_view ping[] = {"PING"};
  stream_.FeedControl(ping);
  stream_.SkipPosition();
  loop_.Post([] {});  // the disk learns of the position in the next iteration
  for (Check& check : checks_)
    if (!check.position) check.position = services_.commits.Latest();
}

// Without an outcome, only the checks that are committed end.
void SyncReplication::EndChecks(std::optional<bool> outcome) {
  std::erase_if(checks_, [&](const Check& check) {
    if (!outcome && (!check.position || *check.position > services_.commits.committed())) return false;
    loop_.Post([done = check.done, committed = outcome.value_or(true)] { done(committed); });
    return true;
  });
}

void SyncReplication::ReplyWhenClaimed(CommandContext& ctx, cluster::Slot slot) {
  claimers_.push_back({ctx.session.id, slot});
  const int64_t deadline_us = loop_.now().mono_us + services_.config.cluster_node_timeout * 1000;
  Defer(ctx, BlockKind::kOwnWork, deadline_us, [this](Session& client, WakeReason reason) {
    std::erase_if(claimers_, [&](const Claimer& claimer) { return claimer.session_id == client.id; });
    if (reason == WakeReason::kReady) return client.reply.Ok();
    client.reply.Error("UNCOMMITTED The voters have not recorded the slot's new owner. It may or may not change");
  });
}

void SyncReplication::WakeClaimers(const cluster::Core& core) {
  for (const Claimer& claimer : std::exchange(claimers_, {})) {
    Session* session = services_.clients.Find(claimer.session_id);
    if (session == nullptr) continue;
    if (core.me().slots.test(claimer.slot) && !services_.bus->unsaved().slots.test(claimer.slot))
      services_.blocking.Wake(*session, WakeReason::kReady);
    else
      claimers_.push_back(claimer);
  }
}

std::optional<int64_t> SyncReplication::ConfirmedOffset(const cluster::InSyncState& state) const {
  if (!state.may_commit || state.delays_commits || services_.replication.is_replica()) return std::nullopt;
  int64_t offset = INT64_MAX;
  for (const cluster::NodeId& id : state.required) {
    const Session* session = ConnectionOf(id.view(), services_);
    offset = std::min(offset, session != nullptr ? session->replica->confirmed : -1);
  }
  return offset;
}

cluster::Confirmations SyncReplication::Confirmations() const {
  cluster::Confirmations confirmations = {.offset = services_.replication.offset()};
  for (const Session* session : services_.replication.replicas().all()) {
    const Session::ReplicaSide& side = *session->replica;
    if (!cluster::NodeId::IsValid(side.node_id) || side.confirmed < 0) continue;
    if (session == ConnectionOf(side.node_id, services_))
      confirmations.replicas.push_back({cluster::NodeId(side.node_id), side.incarnation, side.confirmed});
  }
  return confirmations;
}

std::string_view SyncReplication::WriteRefusal(const cluster::Core& core) const {
  if (core.in_sync().unsupported)
    return "CLUSTERDOWN A voter or a node of this shard does not support synchronous replication. The log names it";
  if (!core.in_sync().may_commit) return "CLUSTERDOWN The voters have not recorded this primary's in-sync set";
  if (!core.in_sync().may_write && !services_.bus->IsSpare())
    return "CLUSTERDOWN Fewer replicas are in sync than min-sync-replicas requires";
  if (services_.commits.timed_out()) return "CLUSTERDOWN Earlier writes are not confirmed by the in-sync replicas";
  return {};
}

}  // namespace tessera
