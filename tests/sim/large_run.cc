#include "tests/sim/large_run.h"

#include <algorithm>

#include "fmt/format.h"
#include "tests/sim/world.h"

namespace tessera::sim {
namespace {

constexpr Millis kLargeTimeoutMs = 15'000;  // the default
constexpr Millis kBeyondTimeoutMsMax = 5000;
constexpr Millis kIdleMs = kLargeTimeoutMs / 2;  // one period of pings
constexpr SteadyDelays kDataCentre = {.link_ms = 1, .save_ms = 5};

class LargeRun {
 public:
  LargeRun(uint64_t seed, bool trace, int nodes) : kills_((seed - 1) % 4 < 2), world_(Configure(seed, trace, nodes)) {}

  LifeResult Run() {
    world_.SetSteadyDelays(kDataCentre);
    world_.StartFormedCluster();
    world_.Run(kIdleMs / 2);  // the start has renewed all leases at the same moment
    Measure("idle, per node and minute", [this] { world_.Run(kIdleMs); }, 60'000 / kIdleMs);
    if (!world_.violated()) Measure("failover, per node", [this] { LoseZone(); }, 1);
    if (!world_.violated()) world_.history().CheckAtEnd();
    const WorldConfig& config = world_.config();
    return {.violation = world_.violation(),
            .shape = fmt::format("{}+{} nodes, {} vote, a zone {}", config.primaries, config.replicas,
                                 config.options.spreads_voters ? "spread voters" : "the primaries",
                                 kills_ ? "is killed" : "loses its power"),
            .trace_hash = world_.trace_hash(),
            .lived_ms = world_.now(),
            .counters = world_.counters()};
  }

 private:
  static WorldConfig Configure(uint64_t seed, bool trace, int nodes) {
    WorldConfig config = {.seed = seed, .primaries = nodes / 2, .replicas = nodes / 2, .zones = 3};
    config.options.node_timeout_ms = kLargeTimeoutMs;
    config.options.spreads_voters = seed % 2 == 1;
    config.log_sync = 1;
    config.trace = trace;
    return config;
  }

  // Node 0, by whose view the history is checked, survives.
  bool IsLost(int node) const { return world_.ZoneOf(node) == 1; }

  template <typename Phase>
  void Measure(std::string_view name, const Phase& phase, uint64_t factor) {
    world_.ResetCosts();
    phase();
    Costs sum;
    uint64_t survivors = 0, most_bytes = 0;
    for (int node = 0; node < world_.size(); ++node) {
      if (IsLost(node)) continue;
      const Costs& costs = world_.server(node).costs;
      ++survivors;
      sum = {sum.messages + costs.messages, sum.bytes + costs.bytes, sum.saves + costs.saves};
      most_bytes = std::max(most_bytes, costs.bytes);
    }
    const auto count = [&](std::string_view what, uint64_t value) {
      world_.Count(fmt::format("{}: {}", name, what).c_str(), value * factor);
    };
    count("messages sent", sum.messages / survivors);
    count("bytes sent", sum.bytes / survivors);
    count("bytes sent by the busiest node", most_bytes);
    count("saves", sum.saves / survivors);
  }

  // Every node must also know the new owners, or it would refuse its clients.
  bool AllSlotsAreServed() const {
    SlotSet served;
    for (int node = 0; node < world_.size(); ++node) {
      if (IsLost(node)) continue;
      if (!world_.core(node).ok() || world_.WritesPaused(node)) return false;
      if (!world_.server(node).following) served |= world_.core(node).me().slots;
    }
    return served.all();
  }

  void LoseZone() {
    const Epoch epoch_before = world_.core(0).current_epoch();
    const Millis lost_ms = world_.now();
    for (int node = 0; node < world_.size(); ++node)
      if (IsLost(node)) world_.Crash(node, kills_ ? World::Death::kProcess : World::Death::kPower);
    const bool served = world_.RunUntil(2 * kLargeTimeoutMs, [this] { return AllSlotsAreServed(); });
    const Millis beyond_ms = world_.now() - lost_ms - kLargeTimeoutMs;
    world_.Count("failover: ms beyond the node timeout", static_cast<uint64_t>(std::max<Millis>(beyond_ms, 0)));
    world_.Count("failover: epochs", world_.core(0).current_epoch() - epoch_before);
    if (!served || beyond_ms > kBeyondTimeoutMsMax)
      world_.Violate(fmt::format("all slots are {} {} ms after the node timeout", served ? "served only" : "not served",
                                 beyond_ms));
  }

  const bool kills_;
  World world_;
};

}  // namespace

LifeResult RunLargeCluster(uint64_t seed, bool trace, int nodes) { return LargeRun(seed, trace, nodes).Run(); }

}  // namespace tessera::sim
