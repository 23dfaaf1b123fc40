#include "tests/sim/host_loss.h"

#include <algorithm>
#include <array>
#include <set>
#include <vector>

#include "fmt/format.h"
#include "tests/sim/sync_run.h"
#include "tests/sim/world.h"

namespace tessera::sim {
namespace {

constexpr int kHostsLostPerRun = 2;
// A save has two syncs.
constexpr std::array<Millis, 8> kSaveTimesMs = {1, 5, 20, 100, 200, 240, 400, 600};
constexpr std::array<Millis, 5> kLinkTimesMs = {0, 0, 1, 10, 50};

class HostLossRun {
 public:
  HostLossRun(uint64_t seed, bool trace) : random_(seed * 0x9e3779b97f4a7c15ULL + 5), config_(Draw(seed, trace)) {}

  LifeResult Run() {
    const bool is_synchronous = config_.options.in_sync.target != 0;
    LifeResult result = is_synchronous ? SyncRun(config_, [this](World& w) { LoseHosts(w); }).Run() : RunAlone();
    result.shape = fmt::format("{}+{} nodes{}{}{}, timeout {}, {} saves of {} ms, links of {} ms", config_.primaries,
                               config_.replicas, config_.options.in_group() ? ", group" : "",
                               config_.options.all_vote ? ", all vote"
                               : config_.zones != 0     ? ", zones"
                                                        : "",
                               is_synchronous ? ", synchronous" : "", timeout(), is_steady_ ? "steady" : "random",
                               delays_.save_ms, delays_.link_ms);
    return result;
  }

 private:
  WorldConfig Draw(uint64_t seed, bool trace) {
    WorldConfig config = {.seed = seed};
    config.trace = trace;
    if (const int64_t shape = random_.Below(10); shape == 0) {
      config.options.group.name = "g";
      config.primaries = 1;
      config.replicas = random_.Chance(0.5) ? 2 : 4;
    } else if (shape >= 8) {
      config.zones = 3;
      config.options.spreads_voters = true;
      config.primaries = static_cast<int>(random_.Between(1, 8));
      config.replicas = config.primaries * (config.primaries == 1 || random_.Chance(0.3) ? 2 : 1);
    } else {
      config.options.all_vote = shape <= 2;
      config.primaries = static_cast<int>(config.options.all_vote ? random_.Between(3, 4)
                                          : random_.Chance(0.7)   ? 5
                                                                  : random_.Between(7, 12));
      config.replicas = config.primaries * (config.primaries <= 7 && random_.Chance(0.3) ? 2 : 1);
    }
    config.options.node_timeout_ms = random_.Chance(0.8) ? 2000 : 5000;
    config.options.repl_ping_replica_period_ms = 1000;
    config.options.allow_replica_migration = false;
    config.options.in_sync.target = random_.Chance(0.25) ? -1 : 0;
    config.options.in_sync.min = 0;
    config.write_every_ms = config.options.in_sync.target != 0 ? 0 : 100;
    config.log_sync = 1;
    return config;
  }

  Millis timeout() const { return config_.options.node_timeout_ms; }

  LifeResult RunAlone() {
    World world(config_);
    world.CreateCluster();
    LoseHosts(world);
    if (!world.violated()) world.history().CheckAtEnd();
    return {.violation = world.violation(),
            .trace_hash = world.trace_hash(),
            .lived_ms = world.now(),
            .counters = world.counters()};
  }

  void LoseHosts(World& world) {
    for (int i = 0; i < kHostsLostPerRun && !world.violated(); ++i) {
      world.Run(2 * timeout() + random_.Below(1000));
      SlowDown(world);
      LoseHost(world);
      if (world.violated()) return;
      world.SetSteadyDelays(std::nullopt);
      world.Heal();
      if (std::string why; !world.RunUntil(30 * timeout(), [&] { return world.Converged(&why); }))
        world.Violate("no agreement after the host has returned: " + why);
    }
  }

  void SlowDown(World& world) const {
    if (is_steady_) return world.SetSteadyDelays(delays_);
    for (int node = 0; node < world.size(); ++node) {
      world.SetDisk(node, false, false, delays_.save_ms);
      for (int other = 0; other < world.size(); ++other) world.DelayNetwork(node, other, 0, delays_.link_ms);
    }
  }

  // As many primaries as the majority can spare, and some replicas. Each shard keeps a node.
  std::vector<int> DrawHost(const World& world) {
    std::vector<int> host;
    if (config_.zones != 0) {  // the voters must leave a majority in the other zones
      const int64_t zone = random_.Below(config_.zones);
      for (int node = 0; node < world.size(); ++node)
        if (world.ZoneOf(node) == zone) host.push_back(node);
      return host;
    }
    std::multiset<NodeId> lost_copies;
    const auto replicas = static_cast<size_t>(config_.replicas / config_.primaries);
    int spare_votes = (world.core(0).Figures().voters - 1) / 2;
    const auto first = static_cast<int>(random_.Below(world.size()));
    for (const bool primaries : {true, false})
      for (int i = 0; i < world.size(); ++i) {
        const int node = (first + i) % world.size();
        const cluster::NodeView& me = world.core(node).me();
        if (ServesSlots(me) != primaries || (!primaries && random_.Chance(0.7))) continue;
        if (lost_copies.count(me.shard_id) == replicas || (Votes(me) && spare_votes-- <= 0)) continue;
        lost_copies.insert(me.shard_id);
        host.push_back(node);
      }
    return host;
  }

  static Epoch HighestEpoch(const World& world) {
    Epoch highest = 0;
    for (int node = 0; node < world.size(); ++node)
      if (world.Running(node)) highest = std::max(highest, world.core(node).current_epoch());
    return highest;
  }

  static bool AllSlotsAreServed(const World& world) {
    SlotSet served;
    for (int node = 0; node < world.size(); ++node) {
      if (!world.Running(node) || !world.core(node).ok() || world.server(node).following) continue;
      const Core& core = world.core(node);
      if (!core.in_sync().on || core.in_sync().may_write) served |= core.me().slots;
    }
    return served.all();
  }

  void LoseHost(World& world) {
    const Epoch epoch_before = HighestEpoch(world);
    const int64_t fault = random_.Below(3);
    int64_t primaries = 0;
    for (const int node : DrawHost(world)) {
      primaries += ServesSlots(world.core(node).me()) ? 1 : 0;
      fault == 0 ? world.Pause(node) : world.Crash(node, fault == 1 ? World::Death::kPower : World::Death::kProcess);
    }
    // A message may wait for two saves. Each candidate adds one such step, and the rest is the same for any number.
    const Millis step_ms = 2 * delays_.save_ms + delays_.link_ms;
    const Millis detection_ms = timeout() * 3 / 2 + 500, retries_ms = 3000;
    const Millis limit_ms = detection_ms + retries_ms + (primaries + 8) * step_ms, lost_ms = world.now();
    const auto epochs_max = static_cast<Epoch>(3 * primaries + 4);
    const bool served = world.RunUntil(limit_ms, [&] { return AllSlotsAreServed(world); });
    const Epoch epochs = HighestEpoch(world) - epoch_before;
    if (!served || epochs > epochs_max)
      return world.Violate(fmt::format("{} lost primaries are {} after {} ms and {} epochs", primaries,
                                       served ? "replaced only" : "not replaced", world.now() - lost_ms, epochs));
    world.Count("lost hosts");
    world.Count("lost hosts: primaries", static_cast<uint64_t>(primaries));
    world.Count("lost hosts: epochs", epochs);
    world.Count("lost hosts: ms until all slots are served", static_cast<uint64_t>(world.now() - lost_ms));
  }

  Random random_;
  const WorldConfig config_;
  const bool is_steady_ = random_.Chance(0.75);
  const SteadyDelays delays_ = {.link_ms = kLinkTimesMs.at(random_.Next() % kLinkTimesMs.size()),
                                .save_ms = kSaveTimesMs.at(random_.Next() % kSaveTimesMs.size())};
};

}  // namespace

LifeResult RunWithLostHosts(uint64_t seed, bool trace) { return HostLossRun(seed, trace).Run(); }

}  // namespace tessera::sim
