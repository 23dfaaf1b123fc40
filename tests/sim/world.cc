#include "tests/sim/world.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <iterator>
#include <utility>

#include "cluster/bus/message.h"
#include "fmt/format.h"
#include "tests/sim/coverage.h"

namespace tessera::sim {
namespace {

constexpr Millis kUnixStart = 1'700'000'000'000;
constexpr uint16_t kPort = 6379;
constexpr uint16_t kBusPort = 16379;
constexpr Millis kTickEvery = 100;
constexpr int kTrackedSlots = 24;  // at most 32: History keeps them as bits

template <class... F>
struct Overloaded : F... {
  using F::operator()...;
};
template <class... F>
Overloaded(F...) -> Overloaded<F...>;

SlotSet SlotsWithKeys(const Server& server) {
  SlotSet slots;
  for (const auto& [slot, values] : server.data) slots.set(slot);
  return slots;
}

uint64_t HashOf(std::string_view bytes) {
  uint64_t h = 0xcbf29ce484222325ull ^ bytes.size(), word = 0;
  for (; bytes.size() >= sizeof word; bytes.remove_prefix(sizeof word)) {
    std::memcpy(&word, bytes.data(), sizeof word);
    h = (h ^ word) * 0x9e3779b97f4a7c15ull;
    h ^= h >> 29;
  }
  for (unsigned char c : bytes) h = (h ^ c) * 0x100000001b3ull;
  return h;
}

}  // namespace

World::World(const WorldConfig& config)
    : config_(config),
      random_(config.seed),
      servers_(static_cast<size_t>(config.primaries + config.replicas + config.spares)),
      network_(scheduler_, random_, *this, static_cast<int>(servers_.size())),
      checker_(*this),
      history_(*this) {
  static_assert(kTrackedSlots <= 32);
  for (int i = 0; i < size(); ++i) {
    Server& s = servers_[i];
    s.ip = fmt::format("10.0.{}.{}", i / 250, i % 250 + 1);
    double drift = (static_cast<double>(random_.Below(2001)) - 1000) / 1000 * config_.clock_drift;
    s.clock_rate = 1 + drift;
    s.wall_offset_ms = config_.clock_drift > 0 ? random_.Between(-5000, 5000) : 0;
  }
  for (int i = 0; i < kTrackedSlots; ++i)
    tracked_slots_.push_back(static_cast<Slot>(i * (cluster::kSlotCount / kTrackedSlots) + random_.Below(600)));
  tracked_index_.fill(-1);
  for (int i = 0; i < kTrackedSlots; ++i) tracked_index_[tracked_slots_[i]] = static_cast<int8_t>(i);
}

World::~World() = default;

// ---- findings ----

void World::Violate(std::string text) {
  if (!violation_.empty()) return;
  violation_ = fmt::format("at {} ms: {}", now(), text);
  if (config_.trace) fmt::print("VIOLATION {}\n", violation_);
}

void World::Trace(int node, const std::string& text) {
  if (config_.trace) fmt::print("{:8} n{} {}\n", now(), node, text);
}

// ---- time ----

Millis World::LocalTime(int node) const {
  const Server& s = servers_[node];
  const Millis at = s.stands_still_since_ms != 0 ? s.stands_still_since_ms : now();
  return kUnixStart + s.clock_offset_ms + static_cast<Millis>(std::llround(static_cast<double>(at) * s.clock_rate));
}

void World::Run(Millis duration) {
  Millis end = now() + duration;
  while (!violated() && scheduler_.HasTaskBefore(end)) scheduler_.RunOne();
  if (!violated()) scheduler_.AdvanceTo(end);
}

// ---- life and death of processes ----

cluster::Options World::OptionsOf(int node) const {
  cluster::Options o = config_.options;
  o.announced.port = kPort;
  o.announced.bus_port = kBusPort;
  if (config_.announce_ip) o.announced.ip = servers_[node].ip;
  o.all_vote &= servers_[node].all_vote;
  o.spreads_voters &= servers_[node].all_vote;
  if (config_.zones != 0) o.zone = fmt::format("zone-{}", ZoneOf(node));
  o.group.witness = IsWitness(node);
  for (int member = 0; member < size() && o.in_group(); ++member)
    if (member != servers_[node].unlisted) o.group.members.push_back(MemberName(member));
  return o;
}

void World::StartTimers(int node) {
  uint32_t life = servers_[node].life;
  scheduler_.After(random_.Below(kTickEvery), [this, node, life] { TickLoop(node, life); });
  scheduler_.After(random_.Below(kTickEvery), [this, node, life] { ReplicationLoop(node, life); });
}

void World::Crash(int node, Death death) {
  Server& s = servers_[node];
  if (!s.core) return;
  if (before_loss) before_loss(node);
  Trace(node, death == Death::kPower ? "loses power" : "is killed");
  if (resharding_.contains(node)) Count("deaths of a party to a reshard");
  if (s.core->ManualFailoverInProgress()) Count("deaths of a party to a manual failover");
  if (s.starting) Count("deaths during a load");
  if (s.saving()) Count("deaths of a process that waits for its disk");
  network_.ProcessDied(node, death == Death::kPower);
  s.held_effects.reset();
  s.core.reset();
  ++s.life;
  s.paused = s.starting = false;
  s.stands_still_since_ms = 0;
  s.queued.clear();
  s.waits.clear();
  StopSynchronising(s);
  if (s.dataset == cluster::Dataset::kLost) s.log = std::exchange(s.files, {});
  s.dataset = cluster::Dataset::kWhole;
  DiskDies(node, death);
  if (death == Death::kPower) {
    s.powered = false;
    if (s.log_synced < s.log.size()) {
      Count("unsynced writes lost with the power", s.log.size() - s.log_synced);
      for (size_t i = s.log_synced; i < s.log.size(); ++i)
        if (s.log[i].op == LogEntry::Op::kWrite) s.lost_by_power.insert(s.log[i].value);
      s.log.resize(s.log_synced);
    }
  }
  Count(death == Death::kPower ? "power losses" : "kills");
}

void World::Restart(int node, Moving moving) {
  Server& s = servers_[node];
  if (s.core) return;
  if (moving == Moving::kNewAddress) {
    s.ip = fmt::format("10.1.{}.{}", ++address_changes_, node + 1);
    Count("address changes");
  }
  s.powered = true;
  ++s.life;
  s.clock_offset_ms = s.wall_offset_ms;
  s.next_inbound = 1;
  s.undisturbed_since_ms = now();
  s.writes_paused_until_ms = 0;
  s.held.reset();
  s.asked_at_ms = -1;
  s.following = s.link_up = false;
  s.sync_at = -1;
  s.last_io_ms = 0;
  s.log_synced = s.log.size();
  RebuildData(node);
  if (const Error error = cluster::OpenCore(OptionsOf(node), random_.Next(), LocalTime(node), s.disk.durable, s.core))
    return Violate(fmt::format("n{} cannot load its nodes.conf: {}\n{}", node, error.text(), s.disk.durable));
  if (!s.secret.empty() && !s.core->LoadSecret(s.secret)) return Violate("a secret that was saved cannot be loaded");
  s.secret = s.core->SecretText();
  nodes_by_id_[s.core->self()] = node;
  Trace(node, "starts as " + s.core->self().str());
  SaveEnded(node, WriteOut(node, s.core->StateText()));
  s.held_effects.emplace(*s.core);
  s.last_primary = s.core->me().primary;
  s.history = {.id = s.log.empty() ? 0 : s.log.back().history};
  if (s.log.empty() || IsPrimary(s.core->me())) RenewHistory(s, s.history.id);
  checker_.Started(node);
  history_.Started(node);
  checker_.RestartWaiting();
  if (const std::string old = cluster::AddressToCheck(*s.core); !old.empty() && old != s.ip)
    Deliver(node, {cluster::OwnAddress{s.ip}});
  if (!s.core) return;
  s.starting = true;
  s.has_told_files_end = false;
  s.takes_over_from = -1;
  if (random_.Chance(config_.same_volume)) Deliver(node, {cluster::PreviousProcessEnded{}});
  if (!s.core) return;
  s.loaded_at_ms = now() + DrawLoadMs(s);
  LoadLoop(node, s.life, ++s.load_loops, /*ticks=*/false);
  if (s.life > 1) network_.Pump(node);
}

Millis World::DrawLoadMs(const Server& s) {
  if (s.log.empty()) return 0;
  if (config_.fixed_load_ms) return *config_.fixed_load_ms;
  if (config_.long_load_ms != 0 && random_.Chance(0.5)) return random_.Below(config_.long_load_ms + 1);
  return random_.Chance(0.5) ? 0 : random_.Below(config_.full_sync_ms + 1);
}

void World::LoadLoop(int node, uint32_t life, uint32_t loop, bool ticks) {
  Server& s = servers_[node];
  if (s.life != life || s.load_loops != loop || !s.starting || s.paused || violated()) return;
  if (now() >= s.loaded_at_ms) return DatasetLoaded(node, life);
  const bool looks = ticks && ServesSlots(s.core->me()) && !std::exchange(s.has_told_files_end, true);
  if (looks && (steady_ || random_.Chance(0.95)))
    Deliver(node, {ReplicationStatusOf(node), cluster::FilesEndFound{s.offset()}});
  if (ticks && s.life == life) HandleTick(node);
  scheduler_.After(std::min(kTickEvery, s.loaded_at_ms - now()),
                   [this, node, life, loop] { LoadLoop(node, life, loop, /*ticks=*/true); });
}

void World::DatasetLoaded(int node, uint32_t life) {
  Server& s = servers_[node];
  if (s.life != life || !s.starting || s.paused || violated()) return;
  s.starting = false;
  const ReplicationOffset loaded = s.offset();
  // The core gets these events together, before the node can lose power.
  std::vector<cluster::Event> events;
  const auto report_keys = [&] {
    events.emplace_back(cluster::SlotsWithKeys{.slots = SlotsWithKeys(s), .offset = loaded});
    Deliver(node, events);
  };
  const auto tick = [&] {
    if (s.life == life) HandleTick(node);
  };
  cluster::FinishStart(core(node), {.drop_imports = [&] { DropLeftovers(node); },
                                    .report_replication = [&] { events.emplace_back(ReplicationStatusOf(node)); },
                                    .report_keys = report_keys,
                                    .tick = tick});
  if (s.life == life && s.core) StartTimers(node);
}

void World::LoseData(int node) {
  if (before_loss) before_loss(node);
  servers_[node].log.clear();
  servers_[node].log_synced = 0;
}

void World::LoseVolume(int node) {
  LoseData(node);
  servers_[node].disk = {};
  servers_[node].secret.clear();
  servers_[node].last_primary = {};
  const auto remembers = [](const Server& s) {
    return s.core ? s.core->voters().listed() : s.disk.durable.find(" voters ") != std::string::npos;
  };
  if (std::ranges::none_of(servers_, remembers)) checker_.ForgetGroup();
}

void World::SwapAddresses(int a, int b) {
  if (IsAlive(a) || IsAlive(b)) return;
  std::swap(servers_[a].ip, servers_[b].ip);
  Count("addresses exchanged");
}

void World::Pause(int node, Clocks clocks) {
  if (!Running(node)) return;
  checker_.BeforePathsChange();
  const bool stand_still = clocks == Clocks::kStandStill;
  Trace(node, stand_still ? "is stopped with its clocks" : "is stopped");
  servers_[node].paused = true;
  servers_[node].stands_still_since_ms = stand_still ? now() : 0;
  if (stand_still) Count("pauses that no clock shows");
  Count("pauses");
}

void World::Resume(int node) {
  Server& s = servers_[node];
  if (!s.core || !s.paused) return;
  Trace(node, "goes on");
  s.paused = false;
  const Millis stood_at = LocalTime(node);
  if (s.stands_still_since_ms != 0) s.clock_stood_until_ms = now();
  s.stands_still_since_ms = 0;
  const Millis behind = LocalTime(node) - stood_at;
  s.clock_offset_ms -= behind;
  s.wall_offset_ms -= behind;
  s.undisturbed_since_ms = now();
  checker_.RestartWaiting();
  uint32_t life = s.life;
  // Which of the waiting events comes first is chance.
  if (random_.Chance(0.5)) HandleTick(node);
  if (s.life == life && !Paused(node)) network_.Pump(node);
  if (s.life != life || !s.core) return;
  s.starting ? LoadLoop(node, life, ++s.load_loops, /*ticks=*/true) : StartTimers(node);
}

void World::Stutter(int node, Millis period, Millis duration) {
  constexpr Millis kRunsMs = 2;
  if (duration <= 0 || !Running(node)) return;
  Pause(node);
  Count("stutters");
  scheduler_.After(period, [=, this, life = servers_[node].life] {
    if (servers_[node].life != life || !servers_[node].paused) return;  // healed meanwhile
    Resume(node);
    scheduler_.After(kRunsMs, [=, this] { Stutter(node, period, duration - period); });
  });
}

void World::JumpClock(int node, Millis by) {
  Trace(node, fmt::format("wall clock jumps by {} ms", by));
  servers_[node].wall_offset_ms += by;
  Count("clock jumps");
}

void World::Block(int from, int to) {
  checker_.BeforePathsChange();
  if (from != to) network_.Block(from, to);
}

void World::Isolate(int node) {
  for (int other = 0; other < size(); ++other) {
    Block(node, other);
    Block(other, node);
  }
}

void World::DelayNetwork(int from, int to, Millis stall, Millis extra_ms) {
  if (stall > 0) network_.Stall(from, to, stall);
  if (extra_ms > 0) network_.Slow(from, to, extra_ms);
  max_network_delay_ms_ = std::max({max_network_delay_ms_, stall, extra_ms});
}

void World::SetSteadyDelays(std::optional<SteadyDelays> delays) {
  steady_ = delays;
  network_.SetSteadyLatency(delays ? std::optional(delays->link_ms) : std::nullopt);
  if (delays) max_network_delay_ms_ = std::max(max_network_delay_ms_, delays->link_ms);
}

void World::MendNetwork() {
  Trace(0, "network mended");
  checker_.RestartWaiting();
  network_.UnblockAll();
}

void World::Heal() {
  config_.save_failure = 0;
  config_.effect_crash = config_.taker_killed = 0;
  for (int n = 0; n < size(); ++n) SetDisk(n, false, false, 0);
  for (int n = 0; n < size(); ++n) Restart(n);
  MendNetwork();
  for (int n = 0; n < size(); ++n) Resume(n);
  for (int n = 0; n < size(); ++n)
    if (servers_[n].unlisted != -1 || !servers_[n].all_vote) Configure(n, -1, true);
}

// ---- the loops of a process ----

void World::TickLoop(int node, uint32_t life) {
  Server& s = servers_[node];
  if (s.life != life || s.paused || violated()) return;
  HandleTick(node);
  if (s.life != life || !s.core) return;
  Millis wait = std::clamp<Millis>(s.core->NextTick() - LocalTime(node), 1, kTickEvery);
  if (!steady_ && random_.Chance(0.05)) wait += random_.Below(30);  // a busy loop
  scheduler_.After(wait, [this, node, life] { TickLoop(node, life); });
}

void World::HandleTick(int node) {
  const Server& s = servers_[node];
  uint32_t life = s.life;
  Deliver(node, {ReplicationStatusOf(node), cluster::Tick{.wall_ahead_ms = s.wall_offset_ms - s.clock_offset_ms}});
  if (servers_[node].life == life && servers_[node].core) TickDisk(node);
  if (servers_[node].life == life && servers_[node].core) checker_.AfterTick(node);
}

// ---- events in, effects out ----

void World::Deliver(int node, const std::vector<cluster::Event>& events) {
  Server& s = servers_[node];
  if (!s.core || violated()) return;
  Mix(static_cast<uint64_t>(now()) * 64 + static_cast<uint64_t>(node));
  Effects effects;
  for (const cluster::Event& event : events) {
    Mix(event.index());
    std::ranges::move(s.core->Handle(LocalTime(node), event), std::back_inserter(effects));
  }
  AfterStep(node, effects);
  CarryOut(node, std::move(effects));
}

void World::AfterStep(int node, const Effects& effects) {
  Server& s = servers_[node];
  s.last_primary = core(node).me().primary;
  if (operator_acts_) nodes_by_id_[core(node).self()] = node;  // CLUSTER RESET HARD
  const auto find_note = [&effects](std::string_view beginning) {
    return std::ranges::find_if(effects, [beginning](const cluster::Effect& effect) {
      const auto* note = std::get_if<cluster::Note>(&effect);
      return note != nullptr && note->text.starts_with(beginning);
    });
  };
  s.founds = find_note("All members are present") != effects.end();
  const auto change = find_note("The voters are ");
  s.wins_before_change = change != effects.end() && find_note("Election won") < change;
  if (find_note("Taking over from") != effects.end()) s.takes_over_from = IndexOf(s.primary);
  if (s.takes_over_from >= 0 && IsPrimary(core(node).me()) && !operator_acts_) CheckHandOverOfLoad(node);
  if (!core(node).ManualFailoverInProgress() || operator_acts_) s.takes_over_from = -1;
  checker_.AfterStep(node);
  history_.AfterStep(node);
  if (after_step) after_step(node);
  s.founds = false;
}

void World::SendOne(int node, cluster::Send& send) {
  if (!network_.IsOpen(node, send.link)) return Count("sends on closed links");
  if (send.bytes->at(13) > 2 || random_.Chance(0.05)) {  // all but gossip, and some of that
    auto decoded = cluster::Decode(*send.bytes);
    if (auto* error = std::get_if<cluster::DecodeError>(&decoded))
      Violate(fmt::format("n{} sends what cannot be decoded: {}", node, error->reason));
  }
  ++servers_[node].costs.messages;
  servers_[node].costs.bytes += send.bytes->size();
  checker_.OnSend(node, network_.PeerOf(node, send.link), *send.bytes);
  network_.Send(node, send.link, *send.bytes);
}

void World::CarryOutOne(int node, cluster::Effect& effect) {
  Server& s = servers_[node];
  std::visit(
      Overloaded{
          [&](cluster::Send& e) { SendOne(node, e); },
          [&](cluster::OpenLink& e) {
            Mix(HashOf(e.ip));
            network_.Dial(node, e.link, e.ip, e.bus_port);
          },
          [&](cluster::CloseLink& e) { network_.Close(node, e.link); },
          [&](cluster::SaveState& e) { WantSave(node, e.must_sync ? Disk::Save::kDurable : Disk::Save::kBackground); },
          [&](cluster::DropKeysInSlots& e) {
            if (s.starting) return Violate(fmt::format("n{} drops keys that it has not loaded yet", node));
            DropKeys(node, e.slots);
          },
          [&](cluster::FollowPrimary& e) { Follow(node, e); },
          [&](cluster::StopFollowing&) {
            s.resting = true;
            s.link_up = false;
            if (s.sync == Server::Sync::kReceiving) s.sync = Server::Sync::kNone;
          },
          [&](cluster::BecomePrimary&) {
            Trace(node, "becomes primary");
            if (s.dataset == cluster::Dataset::kLoading)
              Violate(fmt::format("n{} becomes primary with half a dataset", node));
            StopSynchronising(s);
            s.dataset = cluster::Dataset::kWhole;
            s.resting = s.following = s.link_up = false;
            s.last_io_ms = 0;
            RenewHistory(s, s.history.id);
            DropLeftovers(node);
            Deliver(node, {cluster::SlotsWithKeys{.slots = SlotsWithKeys(s), .promoted = true}});
          },
          [&](cluster::EmptyDataset&) {
            StopSynchronising(s);
            s.dataset = cluster::Dataset::kWhole;
            s.log.clear();
            s.log_synced = 0;
            s.data.clear();
            RenewHistory(s, 0);
          },
          [&](cluster::SkipOffsets& e) {
            RenewHistory(s, 0);
            Append(node, LogEntry::Op::kSkip, 0, 0);
            s.log.back().end += e.distance;
            Count("restarted primaries that started a second history");
          },
          [&](cluster::PauseWrites& e) {
            s.writes_paused_until_ms = std::max(s.writes_paused_until_ms, e.until_ms);
            Count("write pauses");
          },
          [&](cluster::ResumeWrites&) { s.writes_paused_until_ms = 0; },
          [&](cluster::RequestMissingEnd& e) { RequestMissingEnd(node, e.primary); },
          [&](cluster::AskSeeds&) {
            if (config_.options.in_group()) return ResolveMembers(node);
            cluster::SeedsResolved seeds;
            for (const Server& other : servers_) seeds.addresses.push_back({.ip = other.ip, .bus_port = kBusPort});
            scheduler_.After(random_.Below(300), [this, node, life = s.life, seeds] {
              if (servers_[node].life == life && !servers_[node].paused) Deliver(node, {seeds});
            });
            Count("seeds asked");
          },
          [&](cluster::SaveSecret&) { s.secret = s.core->SecretText(); },
          [&](cluster::Note& e) {
            CountNote(e.text, [this](const char* what) { Count(what); });
            if (config_.trace) Trace(node, "| " + e.text);
          },
          [&](auto&) {},  // nothing to do with what is simulated
      },
      effect);
}

// ---- what the network tells ----

int World::NodeAt(const std::string& ip, uint16_t bus_port) const {
  if (bus_port != kBusPort) return -1;
  int& node = last_seen_at_[ip];
  if (servers_[node].ip == ip) return node;
  const auto found = std::ranges::find(servers_, ip, &Server::ip);
  return found != servers_.end() ? node = static_cast<int>(found - servers_.begin()) : -1;
}

int World::IndexOf(const NodeId& id) const {
  const auto found = nodes_by_id_.find(id);
  return found != nodes_by_id_.end() && IsAlive(found->second) && core(found->second).self() == id ? found->second : -1;
}

void World::OnAccepted(int node, LinkId link) { Deliver(node, {cluster::LinkAccepted{link}}); }
void World::OnOpened(int node, LinkId link) { Deliver(node, {cluster::LinkOpened{link}}); }
void World::OnClosed(int node, LinkId link) { Deliver(node, {cluster::LinkClosed{link}}); }
void World::OnMessage(int node, LinkId link, std::string_view bytes, const std::string& peer_ip,
                      const std::string& local_ip) {
  // From a block of exactly the message's size, so that a sanitizer sees every read past it.
  std::string exact(bytes);
  exact.shrink_to_fit();
  Mix(HashOf(bytes));
  Deliver(node, {ReplicationStatusOf(node), cluster::MessageReceived{link, exact, peer_ip, local_ip}});
}
void World::OnBrokenStream(int node, LinkId link) {
  Violate(fmt::format("n{} finds no message on link {}", node, link));
}

}  // namespace tessera::sim
