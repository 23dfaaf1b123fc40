// The part of Replicas that learns what a Redis or Valkey replica can store, and keeps field expiry from one that
// cannot.
//
// An expiry that is set during a short break of its link, or just after a failover, would lock such a replica out. It
// could still be elected, with old data. So a primary remembers it for repl-timeout, and names it to the other replicas
// in the PINGs of the stream. A file keeps the names across a restart.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <set>

#include "cluster/base/text.h"
#include "persistence/files/atomic_file.h"
#include "server/config/config.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/replication/replica_probe.h"
#include "server/replication/replicas.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

// The replica may have been at its maxclients, or its port may open later.
constexpr int64_t kProbeAgainMs = 5000;

constexpr std::string_view kWithoutExpiryPrefix = "tessera-replica-without-field-expiry:";

bool IsWithoutExpiry(const Session::ReplicaSide& side) {
  return !side.only_image && !side.awaits_first_probe() && !side.features.Knows(store::kFieldExpiry);
}

std::string OlderReplicasFile(const config::Config& config) {
  return fmt::format(".{}.older-replicas", config.dbfilename);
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
  side.probe = ProbeReplica(services_.peers, address, [this, &side](const ProbedReplica& found) {
    if (found.has_field_expiry.value_or(false)) side.features.AddCapability(store::kFieldExpiry.capability);
    if (!found.has_field_expiry && !side.features.Knows(store::kFieldExpiry))
      side.next_probe_ms = loop_.now().mono_ms() + kProbeAgainMs;
    side.back_lengths = found.back_lengths;
    side.was_probed = has_changed_replicas_ = true;
    side.probe.reset();
    loop_.Post([this] { StartSnapshotIfDue(); });
  });
}

void Replicas::NoteReplicaWithoutExpiry(std::string_view endpoint) {
  seen_without_expiry_ms_[std::string(endpoint)] = loop_.now().mono_ms();
}

void Replicas::NoteDeparture(const Session& session) {
  if (IsWithoutExpiry(*session.replica) && !HasOtherConnection(session)) NoteReplicaWithoutExpiry(EndpointOf(session));
}

void Replicas::ForgetReplicasWithoutExpiry() {
  const int64_t long_ago_ms = loop_.now().mono_ms() - services_.config.repl_timeout * 1000;
  std::erase_if(seen_without_expiry_ms_, [long_ago_ms](const auto& entry) { return entry.second < long_ago_ms; });
}

void Replicas::LoadReplicasWithoutExpiry() {
  const auto text = persistence::ReadFile(files_, OlderReplicasFile(services_.config));
  if (!text.ok()) return;
  saved_without_expiry_ = *text;
  for (const std::string_view endpoint : cluster::Split(*text, '\n', /*skip_empty=*/true))
    NoteReplicaWithoutExpiry(endpoint);
}

void Replicas::SaveReplicasWithoutExpiry() {
  std::set<std::string> endpoints;
  for (const auto& [endpoint, seen_ms] : seen_without_expiry_ms_) endpoints.insert(endpoint);
  for (const Session* session : replicas_) {
    if (session->replica->awaits_first_probe()) return;  // it may be one that the file names
    if (IsWithoutExpiry(*session->replica)) endpoints.insert(EndpointOf(*session));
  }
  std::string text;
  for (const std::string& endpoint : endpoints) text.append(endpoint).push_back('\n');
  if (text == saved_without_expiry_) return;
  saved_without_expiry_ = text;
  const auto status = std::make_shared<persistence::Status>();
  const auto write = [&files = files_, path = OlderReplicasFile(services_.config), text, status] {
    *status = text.empty() ? files.Remove(path) : persistence::ReplaceFile(files, path, text);
  };
  disk_.Run(write, [status] {
    if (!status->ok() && status->code() != ENOENT)
      log::Notice("The list of replicas without hash field expiry cannot be saved: {}", status->text());
  });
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
  if (seen_without_expiry_ms_.empty() || services_.keyspace.Has(store::kFieldExpiry)) return {};
  return NeedsOtherReplica(seen_without_expiry_ms_.begin()->first, "was connected within repl-timeout");
}

}  // namespace tessera
