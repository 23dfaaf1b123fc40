// The shell's side of a hand-over (cluster/failover/hand_over.h): finds the synchronised replicas, and reports the
// outcome.
#include <utility>

#include "cluster/saving/held_effects.h"
#include "server/cluster/cluster_shell.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {

Error ClusterShell::HandOver(int64_t limit_ms, std::function<void(bool)> ended) {
  // The synchronised replicas are matched with the nodes by their addresses.
  std::vector<cluster::ReplicaProgress> online;
  bool any_online = false;
  for (const Session* session : services_.replication.replicas().all()) {
    if (!session->replica->is_online_replica()) continue;
    any_online = true;
    const std::string address = Replicas::AddressOf(*session);
    for (const auto& [id, node] : core_->nodes())
      if (node.primary == core_->self() &&
          (node.endpoint.port == session->replica->port || node.endpoint.tls_port == session->replica->port) &&
          node.endpoint.ip == address)
        online.push_back({id, session->replica->acknowledged});
  }
  // Behind an address translation no address matches, so the offsets from the bus are used.
  if (any_online && online.empty())
    for (const auto& [id, node] : core_->nodes())
      if (node.primary == core_->self()) online.push_back({id, node.offset});
  Error error = Run([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    return core.HandOver(now_ms, limit_ms, std::move(online), effects);
  });
  if (error) return error;
  hand_over_ended_ = std::move(ended);
  NoticeEndOfHandOver();  // it may be over already
  return {};
}

void ClusterShell::CancelHandOver() {
  hand_over_ended_ = nullptr;
  Run([](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.CancelHandOver(now_ms, effects);
    return 0;
  });
}

void ClusterShell::BeginStop(bool keeps_writes) {
  TellReplicationStatus();
  Run([keeps_writes](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.BeginStop(now_ms, keeps_writes, effects);
    return 0;
  });
}

void ClusterShell::NoticeEndOfHandOver() {
  if (!hand_over_ended_ || core_->hand_over() == cluster::HandOverState::kUnderWay || IsInsideCommand()) return;
  // The last messages to the successor wait for the save.
  if (held_->saving() && !held_->IsSlow(loop_.now().mono_ms())) return;
  take_over_request_.reset();
  std::exchange(hand_over_ended_, nullptr)(core_->hand_over() == cluster::HandOverState::kDone);
}

}  // namespace tessera
