// The part of Replicas that learns what a Redis or Valkey replica can store, and keeps field expiry from one that
// cannot.
#include <fmt/format.h>

#include <algorithm>

#include "server/config/config.h"
#include "server/execution/server_state.h"
#include "server/net/event_loop.h"
#include "server/replication/replica_probe.h"
#include "server/replication/replicas.h"

namespace tessera {
namespace {

// The replica may have been at its maxclients, or its port may open later.
constexpr int64_t kProbeAgainMs = 5000;

std::string NeedsOtherReplica(std::string_view endpoint, std::string_view state) {
  return fmt::format("ERR Hash fields cannot get an expiry, because replica {} {}. Replace it with {}", endpoint, state,
                     store::kFieldExpiry.servers);
}

}  // namespace

void Replicas::Probe(Session& session) {
  Session::ReplicaSide& side = *session.replica;
  side.next_probe_ms = 0;
  if (side.port == 0 || session.unix_socket) return;
  // Not the announced address, with which a replica could direct this node to any host.
  const PeerAddress address = {PeerIpOf(session), side.port, session.tls};
  side.probe = ProbeReplica(services_.peers, address, [this, &side](const ProbedReplica& found) {
    if (found.has_field_expiry.value_or(false)) side.features.AddCapability(store::kFieldExpiry.capability);
    if (!found.has_field_expiry && !side.features.Knows(store::kFieldExpiry))
      side.next_probe_ms = loop_.now().mono_ms() + kProbeAgainMs;
    side.back_lengths = found.back_lengths;
    side.was_probed = true;
    side.probe.reset();
    loop_.Post([this] { StartSnapshotIfDue(); });
  });
}

void Replicas::NoteDeparture(const Session& session) {
  const ReplicaFeatures& features = session.replica->features;
  if (!features.is_server() || HasOtherConnection(session)) return;
  departed_[EndpointOf(session)] = {features.Knows(store::kFieldExpiry), loop_.now().mono_ms()};
}

void Replicas::ForgetDeparted() {
  const int64_t long_ago_ms = loop_.now().mono_ms() - services_.config.repl_timeout * 1000;
  std::erase_if(departed_, [long_ago_ms](const auto& entry) { return entry.second.left_ms < long_ago_ms; });
}

std::string Replicas::RefusalOfFieldExpiry() const {
  size_t known_servers = departed_.size();
  for (const Session* session : replicas_) {
    const Session::ReplicaSide& side = *session->replica;
    known_servers += side.features.is_server() ? 1 : 0;
    if (side.only_image || side.features.Knows(store::kFieldExpiry)) continue;
    if (side.probe != nullptr && !side.was_probed)
      return fmt::format("TRYAGAIN It is not known yet whether replica {} supports hash field expiry",
                         EndpointOf(*session));
    return NeedsOtherReplica(EndpointOf(*session), "is connected");
  }
  // An expiry that is set during a short break would lock a replica out. If one exists, that has happened already.
  if (services_.keyspace.Has(store::kFieldExpiry)) return {};
  for (const auto& [endpoint, server] : departed_)
    if (!server.has_field_expiry) return NeedsOtherReplica(endpoint, "was connected within repl-timeout");
  // After a failover or a restart, only the cluster bus shows such a replica.
  if (services_.server_state.other_servers_in_shard() > known_servers)
    return "TRYAGAIN A Redis or Valkey node of this shard is not connected, and may not support hash field expiry";
  return {};
}

}  // namespace tessera
