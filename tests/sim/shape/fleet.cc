// Processes, their effects, and replication.
#include "tests/sim/shape/fleet.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tessera::sim {
namespace {

constexpr Millis kFleetStartMs = 100'000, kFleetTickMs = 100;
constexpr Millis kStopStageMs = 5000, kStopPollMs = 5;

}  // namespace

Fleet::Fleet(uint64_t seed, int size)
    : hosts(static_cast<size_t>(size)), random_(seed), network_(scheduler_, random_, *this, size) {
  scheduler_.AdvanceTo(kFleetStartMs);
}

void Fleet::Violate(const std::string& text) {
  if (violation.empty()) violation = fmt::format("at {} ms: {}", now(), text);
}

void Fleet::Trace(int node, const std::string& text) const {
  if (config.trace) fmt::print("{:8} n{} {}\n", now(), node, text);
}

void Fleet::Run(Millis duration) {
  const Millis end = now() + duration;
  while (violation.empty() && scheduler_.HasTaskBefore(end)) scheduler_.RunOne();
  if (violation.empty()) scheduler_.AdvanceTo(end);
}

bool Fleet::RunUntil(Millis limit, const std::function<bool()>& condition) {
  for (const Millis end = now() + limit; violation.empty() && now() < end; Run(2 * kFleetTickMs))
    if (condition()) return true;
  return false;
}

void Fleet::Later(int node, Millis delay, std::function<void()> task) {
  scheduler_.After(delay, [this, node, run = hosts[node].run, task = std::move(task)] {
    if (hosts[node].run == run) task();
  });
}

int Fleet::NodeAt(const std::string& ip, uint16_t) const {
  const auto found = nodes_by_ip_.find(ip);
  return found != nodes_by_ip_.end() ? found->second : -1;
}

int Fleet::HostOf(const NodeId& id) const {
  const auto found = nodes_by_id_.find(id);
  return found != nodes_by_id_.end() && hosts[found->second].volume.id == id ? found->second : -1;
}

// ---- processes ----

cluster::Options Fleet::OptionsOf(int node) const {
  const Host& host = hosts[node];
  cluster::Options options = config.options;
  options.announced.port = kFleetPort;
  options.announced.bus_port = kFleetBusPort;
  if (config.announces_names) options.announced.hostname = host.name;
  options.in_sync = host.in_sync;
  options.has_shape = true;
  options.zone = host.zone;
  options.host = host.machine;
  options.ignores_meet = config.has_secret;
  options.abstains = host.agent && host.agent->Abstains();
  options.allow_replica_migration = host.agent && !host.agent->PlacesReplicas();
  return options;
}

void Fleet::GiveAddress(int node) {
  std::string& ip = hosts[node].ip;
  nodes_by_ip_.erase(ip);
  ++addresses_given_;
  ip = fmt::format("10.0.{}.{}", addresses_given_ / 256, addresses_given_ % 256);
  nodes_by_ip_[ip] = node;
}

void Fleet::Start(int node, bool new_address) {
  Host& host = hosts[node];
  if (host.core != nullptr) return;
  if (new_address || host.ip.empty()) GiveAddress(node);
  host.exists = host.powered = true;
  ++host.run;
  Volume& volume = host.volume;
  if (const Error error = cluster::OpenCore(OptionsOf(node), random_.Next(), now(), volume.nodes_conf, host.core))
    return Violate("nodes.conf cannot be loaded: " + error.text());
  if (!volume.secret.empty()) host.core->LoadSecret(volume.secret);
  volume.id = host.core->self();
  nodes_by_id_[volume.id] = nodes_by_name_[host.name] = node;
  Trace(node, fmt::format("starts as {} at {}", volume.id.view(), host.ip));
  host.agent.emplace(*host.core, volume.saved, host.configured, now());
  if (const std::string old = cluster::AddressToCheck(*host.core); !old.empty() && old != host.ip)
    Deliver(node, cluster::OwnAddress{host.ip});
  cluster::FinishStart(
      *host.core,
      {.drop_imports = [&] { volume.data &= KeptSlots(*host.core); },
       .report_replication = [&] { ReportReplication(node); },
       .report_keys = [&] { Deliver(node, cluster::SlotsWithKeys{.slots = volume.data, .offset = volume.offset}); },
       .tick = [&] { Tick(node); }});
  FollowAgent(node);
  network_.Pump(node);
}

void Fleet::Kill(int node, bool power_lost) {
  Host& host = hosts[node];
  if (host.core == nullptr) return;
  Trace(node, power_lost ? "loses power" : "is killed");
  disturbed_ms = now();
  host.volume.nodes_conf = host.core->StateText();
  host.volume.secret = host.core->SecretText();
  host.volume.saved = host.agent->saved();
  host.volume.owned = host.core->me().slots;
  network_.ProcessDied(node, power_lost);
  host.agent.reset();
  host.core.reset();
  ++host.run;
  host.stopped_ms = now();
  host.powered = !power_lost;
  host.in_round = false;
  host.next_round_ms = host.synced_at_ms = host.last_io_ms = 0;
  host.migrations = 0;
  host.follows = {};
  host.linked_to = -1;
  for (Host& other : hosts)
    if (other.linked_to == node) other.linked_to = -1;
}

// As the server's Lifecycle does.
void Fleet::Stop(int node) {
  if (!Alive(node)) return;
  Trace(node, "stops");
  std::vector<cluster::ReplicaProgress> online;
  for (const Host& replica : hosts)
    if (replica.linked_to == node) online.push_back({replica.volume.id, replica.volume.offset});
  Operate(node, [&](cluster::Core& core, cluster::Effects& effects) {
    static_cast<void>(core.HandOver(now(), kStopStageMs, online, effects));
  });
  ExitAfterHandOver(node);
}

void Fleet::ExitAfterHandOver(int node) {
  if (hosts[node].core->hand_over() == cluster::HandOverState::kUnderWay)
    return Later(node, kStopPollMs, [this, node] { ExitAfterHandOver(node); });
  Operate(node, [&](cluster::Core& core, cluster::Effects& effects) { core.BeginStop(now(), true, effects); });
  ExitWhenAllowed(node, now() + kStopStageMs);
}

void Fleet::ExitWhenAllowed(int node, Millis deadline_ms) {
  if (!hosts[node].core->MayExit() && now() < deadline_ms)
    return Later(node, kStopPollMs, [=, this] { ExitWhenAllowed(node, deadline_ms); });
  if (now() >= deadline_ms) ++counters["stops that waited in vain"];
  Kill(node, /*power_lost=*/false);
}

void Fleet::LoseVolume(int node) {
  Trace(node, "loses its volume");
  hosts[node].volume = {};
}

void Fleet::GiveUp(const SlotSet& slots) {
  for (Host& host : hosts) host.volume.owned &= ~slots;
}

void Fleet::ApplyOptions(int node) {
  disturbed_ms = now();
  if (!Alive(node)) return;
  Operate(node,
          [&](cluster::Core& core, cluster::Effects& effects) { core.SetOptions(now(), OptionsOf(node), effects); });
}

void Fleet::LoadFunctions() {
  SlotSet reached;
  for (const Host& host : hosts) {
    const bool replica = host.core != nullptr && host.core->me().is(cluster::kReplica);
    if (host.exists && (host.core == nullptr || host.migrations > 0 || (replica && host.linked_to < 0))) return;
    if (host.core != nullptr) reached |= host.core->me().slots;
  }
  if (!reached.all()) return;
  ++counters["loads of functions"];
  ++functions_loaded_;
  disturbed_ms = now();
  for (size_t node = 0; node < hosts.size(); ++node) {
    Host& host = hosts[node];
    if (host.core == nullptr || host.core->me().slot_count == 0) continue;
    host.volume.functions = functions_loaded_;
    ChangeData(static_cast<int>(node), host.volume.data);
  }
}

void Fleet::Operate(int node, const std::function<void(cluster::Core&, cluster::Effects&)>& command) {
  cluster::Effects effects;
  command(*hosts[node].core, effects);
  CarryOut(node, std::move(effects));
}

void Fleet::Deliver(int node, const cluster::Event& event) {
  if (hosts[node].core != nullptr) CarryOut(node, hosts[node].core->Handle(now(), event));
}

void Fleet::OnMessage(int node, LinkId link, std::string_view bytes, const std::string& peer_ip,
                      const std::string& local_ip) {
  Deliver(node, cluster::MessageReceived{link, bytes, peer_ip, local_ip});
}

void Fleet::Tick(int node) {
  Replicate(node);
  ReportReplication(node);
  ReportConfirmations(node);
  Deliver(node, cluster::Tick{});
  Later(node, kFleetTickMs, [this, node] { Tick(node); });
}

void Fleet::CarryOut(int node, cluster::Effects effects) {
  Host& host = hosts[node];
  for (cluster::Effect& effect : effects) {
    if (auto* send = std::get_if<cluster::Send>(&effect)) {
      if (!network_.IsOpen(node, send->link)) continue;
      ++host.traffic.messages;
      host.traffic.message_bytes += send->bytes->size();
      network_.Send(node, send->link, *send->bytes);
    } else if (const auto* open = std::get_if<cluster::OpenLink>(&effect)) {
      const std::string& ip = open->by_name ? hosts[nodes_by_name_.at(open->hostname)].ip : open->ip;
      network_.Dial(node, open->link, ip, open->bus_port);
    } else if (const auto* close = std::get_if<cluster::CloseLink>(&effect)) {
      network_.Close(node, close->link);
    } else if (const auto* drop = std::get_if<cluster::DropKeysInSlots>(&effect)) {
      ChangeData(node, host.volume.data & ~drop->slots);
    } else if (const auto* follow = std::get_if<cluster::FollowPrimary>(&effect)) {
      if (std::exchange(host.follows, follow->id) != follow->id) host.last_io_ms = 0;
      host.linked_to = -1;
      host.synced_at_ms = 0;
    } else if (std::holds_alternative<cluster::BecomePrimary>(effect)) {
      host.follows = {};
      host.linked_to = -1;
      host.volume.data &= KeptSlots(*host.core);
    } else if (std::holds_alternative<cluster::EmptyDataset>(effect)) {
      host.volume.data.reset();
      host.volume.offset = 0;
    } else if (const auto* skip = std::get_if<cluster::SkipOffsets>(&effect)) {
      host.volume.offset += skip->distance;
    } else if (std::holds_alternative<cluster::AskSeeds>(effect)) {
      cluster::SeedsResolved seeds;
      for (std::string& ip : ResolveSeeds())
        seeds.addresses.push_back({.ip = std::move(ip), .bus_port = kFleetBusPort});
      Later(node, 1, [this, node, seeds] { Deliver(node, seeds); });
    } else if (const auto* note = std::get_if<cluster::Note>(&effect)) {
      if (note->severity >= cluster::Severity::kNotice) Trace(node, "| " + note->text);
    }
  }
}

// ---- replication ----

void Fleet::ReportReplication(int node) {
  const Host& host = hosts[node];
  Deliver(node, cluster::ReplicationStatus{.offset = host.volume.offset,
                                           .primary_link_up = host.linked_to >= 0,
                                           .primary_last_io_ms = host.last_io_ms,
                                           .primary = host.follows,
                                           .data_offset = host.volume.offset});
}

void Fleet::ReportConfirmations(int node) {
  if (!hosts[node].core->in_sync().on) return;
  cluster::Confirmations confirmations = {.offset = hosts[node].volume.offset};
  for (const Host& replica : hosts) {
    if (replica.linked_to != node || !replica.sync_eligible || !replica.core->in_sync().confirms) continue;
    confirmations.replicas.push_back({replica.volume.id, replica.core->in_sync().incarnation, replica.volume.offset});
  }
  Deliver(node, confirmations);
}

void Fleet::Replicate(int node) {
  Host& host = hosts[node];
  const int source = HostOf(host.follows);
  const cluster::Core* primary = source < 0 ? nullptr : hosts[source].core.get();
  if (primary == nullptr || !Connected(node, source) || !primary->me().is(cluster::kPrimary) ||
      primary->ComparesWithReplicas()) {
    host.linked_to = -1;
    host.synced_at_ms = 0;
    return;
  }
  if (host.synced_at_ms == 0) host.synced_at_ms = now() + random_.Below(500);
  if (now() < host.synced_at_ms) return;
  host.linked_to = source;
  host.last_io_ms = now();
  host.volume.data = hosts[source].volume.data;
  host.volume.functions = hosts[source].volume.functions;
  host.volume.offset = hosts[source].volume.offset;
}

// Connected replicas get a change at once.
void Fleet::ChangeData(int node, const SlotSet& data) {
  Volume& volume = hosts[node].volume;
  volume.data = data;
  ++volume.offset;
  for (size_t other = 0; other < hosts.size(); ++other)
    if (hosts[other].linked_to == node) Replicate(static_cast<int>(other));
}

}  // namespace tessera::sim
