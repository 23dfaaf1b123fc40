// The part of Replicas that learns what a Redis or Valkey replica can store, and keeps field expiry from one that
// cannot.
//
// An expiry that is set during a short break of its link, or just after a failover, would lock such a replica out. It
// could still be elected, with old data. So a primary remembers it for repl-timeout, and names it to the other replicas
// in the PINGs of the stream. A file keeps the names across a restart.
#include <fmt/format.h>

#include <algorithm>

#include "server/config/config.h"
#include "server/net/event_loop.h"
#include "server/replication/replica_probe.h"
#include "server/replication/replicas.h"

namespace tessera {
namespace {

// The replica may have been at its maxclients, or its port may open later.
constexpr int64_t kProbeAgainMs = 5000;

constexpr std::string_view kWithoutExpiryPrefix = "tessera-replica-without-field-expiry:";

bool IsWithoutExpiry(const Session::ReplicaSide& side) {
  return !side.only_image && !side.awaits_first_probe() && !side.features.Knows(store::kFieldExpiry);
}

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
  side.probe = ProbeReplica(services_.peers, address, [this, &session, &side](const ProbedReplica& found) {
    if (found.has_field_expiry.value_or(false)) side.features.AddCapability(store::kFieldExpiry.capability);
    if (!found.has_field_expiry && !side.features.Knows(store::kFieldExpiry))
      side.next_probe_ms = loop_.now().mono_ms() + kProbeAgainMs;
    NoteReplicaIfAble(session);
    side.back_lengths = found.back_lengths;
    side.was_probed = has_changed_replicas_ = true;
    side.probe.reset();
    loop_.Post([this] { StartSnapshotIfDue(); });
  });
}

void Replicas::NoteReplicaWithoutExpiry(std::string_view endpoint) {
  seen_without_expiry_ms_[std::string(endpoint)] = loop_.now().mono_ms();
}

void Replicas::NoteReplicaIfAble(const Session& session) {
  if (session.replica->features.Knows(store::kFieldExpiry)) seen_without_expiry_ms_.erase(EndpointOf(session));
}

void Replicas::NoteDeparture(const Session& session) {
  if (IsWithoutExpiry(*session.replica) && !HasOtherConnection(session)) NoteReplicaWithoutExpiry(EndpointOf(session));
}

bool Replicas::IsLongAgo(int64_t seen_ms) const {
  return loop_.now().mono_ms() - seen_ms > services_.config.repl_timeout * 1000;
}

void Replicas::ForgetReplicasWithoutExpiry() {
  std::erase_if(seen_without_expiry_ms_, [this](const auto& entry) { return IsLongAgo(entry.second); });
}

void Replicas::LoadReplicasWithoutExpiry() {
  for (const std::string& endpoint : older_replicas_file_.Load()) seen_without_expiry_ms_[endpoint] = EndOfRestartMs();
}

void Replicas::SaveReplicasWithoutExpiry() {
  OlderReplicasFile::Endpoints endpoints;
  for (const auto& [endpoint, seen_ms] : seen_without_expiry_ms_) endpoints.insert(endpoint);
  for (const Session* session : replicas_)
    if (IsWithoutExpiry(*session->replica)) endpoints.insert(EndpointOf(*session));
  older_replicas_file_.Update(endpoints, loop_.now().mono_ms());
}

void Replicas::OnPromotion() {
  for (auto& [endpoint, seen_ms] : seen_without_expiry_ms_) seen_ms = loop_.now().mono_ms();
}

std::string Replicas::TextOfPing() const {
  const auto is_possible_successor = [](const Session* session) {
    return session->replica->is_tessera() && session->replica->is_online_replica();
  };
  const auto lacking =
      std::ranges::find_if(replicas_, [](const Session* session) { return IsWithoutExpiry(*session->replica); });
  if (lacking == replicas_.end() || std::ranges::none_of(replicas_, is_possible_successor)) return {};
  return std::string(kWithoutExpiryPrefix) + EndpointOf(**lacking);
}

// A replica forgets only here, because a primary that has failed sends no PING.
void Replicas::OnPing(std::string_view text) {
  ForgetReplicasWithoutExpiry();
  if (text.starts_with(kWithoutExpiryPrefix)) NoteReplicaWithoutExpiry(text.substr(kWithoutExpiryPrefix.size()));
}

// The code is never TRYAGAIN. Clients would then repeat a script, although its earlier writes have taken effect.
std::string Replicas::RefusalOfFieldExpiry() const {
  for (const Session* session : replicas_)
    if (!session->replica->only_image && !session->replica->features.Knows(store::kFieldExpiry))
      return NeedsOtherReplica(EndpointOf(*session), "is connected");
  // If a field has an expiry, such a replica is locked out already.
  for (const auto& [endpoint, seen_ms] : seen_without_expiry_ms_)
    if (!IsLongAgo(seen_ms) && !services_.keyspace.Has(store::kFieldExpiry))
      return NeedsOtherReplica(endpoint, "was connected within repl-timeout");
  return {};
}

}  // namespace tessera
