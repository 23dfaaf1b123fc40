#include "server/replication/planned_failover.h"

#include <utility>

#include "server/clients/clients.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {

using ReplicaState = Session::ReplicaSide::State;

Error PlannedFailover::Start(Order order) {
  const Replication& replication = replication_;
  if (state_ != State::kNone) return "ERR FAILOVER already in progress.";
  if (replication.is_replica()) return "ERR FAILOVER is not valid when server is a replica.";
  const auto is_follower = [](const Session* session) { return session->replica->is_follower; };
  if (std::ranges::all_of(replication.replicas().all(), is_follower))
    return "ERR FAILOVER requires connected replicas.";
  if (order.force && (order.host.empty() || order.timeout_ms == 0))
    return "ERR FAILOVER with force option requires both a timeout and target HOST and IP.";
  if (!order.host.empty()) {
    const Session* target = nullptr;
    for (const Session* session : replication.replicas().all())
      if (session->replica->port == order.port && Replicas::AddressOf(*session) == order.host) target = session;
    if (target == nullptr) return "ERR FAILOVER target HOST and PORT is not a replica.";
    if (target->replica->state != ReplicaState::kOnline) return "ERR FAILOVER target replica is not online.";
  }
  order_ = std::move(order);
  deadline_ms_ = order_.timeout_ms == 0 ? 0 : loop_.now().mono_ms() + order_.timeout_ms;
  state_ = State::kWaiting;
  clients_.Pause(Clients::PauseReason::kFailover, Clients::PauseScope::kWrites, INT64_MAX / 2);
  log::Notice("Failover requested: writes are paused until {} has caught up",
              order_.host.empty() ? "a replica" : order_.host + ":" + std::to_string(order_.port));
  return {};
}

bool PlannedFailover::Abort(std::string_view why) {
  if (state_ == State::kNone) return false;
  log::Notice("Failover aborted: {}. This server remains the primary", why);
  if (std::exchange(state_, State::kNone) == State::kGivingWay) replication_.BecomePrimary();
  clients_.Unpause(Clients::PauseReason::kFailover);
  return true;
}

void PlannedFailover::Cron() {
  if (state_ != State::kWaiting) return;
  Replication& replication = replication_;
  for (const Session* session : replication.replicas().all()) {
    const Session::ReplicaSide& side = *session->replica;
    const std::string host = Replicas::AddressOf(*session);
    if (!order_.host.empty() && (side.port != order_.port || host != order_.host)) continue;
    if (side.is_online_replica() && side.acknowledged == replication.offset())
      return GiveWay(host, side.port);
  }
  if (deadline_ms_ == 0 || loop_.now().mono_ms() < deadline_ms_) return;
  if (order_.force) {
    log::Warning("The replica did not catch up in time, but takes over because FORCE was given");
    return GiveWay(order_.host, order_.port);
  }
  Abort("no replica caught up in time");
}

void PlannedFailover::GiveWay(const std::string& host, uint16_t port) {
  state_ = State::kGivingWay;
  replication_.Follow(host, port);
}

void PlannedFailover::OnAccepted() {
  state_ = State::kNone;
  clients_.Unpause(Clients::PauseReason::kFailover);
  replication_.RedirectBlockedClients();
  log::Notice("Failover done: {}:{} is the primary", replication_.primary_host(), replication_.primary_port());
}

// Later: who reports it is the link that ends with it.
void PlannedFailover::OnRefused(std::string_view why) {
  loop_.Post([this, why = std::string(why)] {
    if (giving_way()) Abort("Failover target rejected psync request: " + why);  // alerts look for Redis's text
  });
}

}  // namespace tessera
