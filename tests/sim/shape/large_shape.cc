#include "tests/sim/shape/large_shape.h"

#include <fmt/format.h>

#include <algorithm>

#include "tests/sim/formed_cluster.h"
#include "tests/sim/shape/fleet.h"
#include "tests/sim/shape/judge.h"

namespace tessera::sim {
namespace {

constexpr Millis kDefaultTimeoutMs = 15'000, kPhaseMsMax = 600'000;
constexpr int kStartsPerMs = 4;
constexpr Millis kIdlePhaseMs = 10'000;
// In one phase, on average. One round in which all nodes query each other would exceed it from 60 nodes on.
constexpr uint64_t kRequestsOfOtherNodesMax = 40;

class LargeShape {
 public:
  LargeShape(uint64_t seed, bool trace, int nodes)
      : shape_{nodes / 2, 1}, keeps_volumes_(seed % 2 == 1), fleet_(seed, shape_.nodes()) {
    FleetConfig& config = fleet_.config;
    config.options.node_timeout_ms = kDefaultTimeoutMs;
    config.options.has_seeds = config.options.spreads_voters = true;
    config.has_secret = config.measures_text = true;
    config.seeds = 3;
    config.trace = trace;
    fleet_.network().SetSteadyLatency(1);
    PrepareHosts(seed);
  }

  LifeResult Run() {
    Measure("1. start", [this] {
      StartAll();
      AwaitShape();
    });
    Measure("2. idle", [this] { fleet_.Run(kIdlePhaseMs); });
    Measure("3. loss of a zone", [this] { LoseZone(); });
    Measure("4. return", [this] {
      StartAll();
      AwaitShape();
    });
    return {.violation = fleet_.violation,
            .shape = fmt::format("declared shape {} x 2, a zone returns {}", shape_.shards,
                                 keeps_volumes_ ? "with its volumes" : "empty"),
            .lived_ms = fleet_.now(),
            .counters = fleet_.counters};
  }

 private:
  void PrepareHosts(uint64_t seed) {
    std::vector<std::string> ips;
    for (int node = 0; node < shape_.nodes(); ++node) {
      fleet_.GiveAddress(node);
      ips.push_back(fleet_.hosts[node].ip);
    }
    const FormedCluster formed(ips, shape_.shards, seed);
    for (int node = 0; node < shape_.nodes(); ++node) {
      Host& host = fleet_.hosts[node];
      const int shard = node % shape_.shards;
      host.name = fmt::format("node-{}", node);
      host.machine = fmt::format("machine-{}", node);
      host.zone = fmt::format("zone-{}", (shard + node / shape_.shards) % 3);
      host.configured = shape_;
      if ((seed - 1) % 4 >= 2) host.in_sync = {.target = -1, .min = 0};
      host.volume.nodes_conf = formed.NodesConf(node);
      host.volume.secret = formed.secret();
      for (int slot = FirstSlotOf(shard); slot < FirstSlotOf(shard + 1); ++slot) host.volume.data.set(slot);
      host.volume.offset = 1;
    }
  }

  int FirstSlotOf(int shard) const { return shard * cluster::kSlotCount / shape_.shards; }

  // If all nodes started in one instant, a message would be in flight on each of a million links.
  void StartAll() {
    for (int node = shape_.nodes() - 1; node >= 0; --node) {  // a primary that starts waits for its replicas
      fleet_.Start(node, /*new_address=*/false);
      if (node % kStartsPerMs == 0) fleet_.Run(1);
    }
  }

  void AwaitShape() {
    const auto is_done = [](const Host& host) { return host.agent->state() == shape::State::kDone; };
    const auto has_shape = [&] {
      return std::ranges::all_of(fleet_.hosts, is_done) && DifferenceFromShape(fleet_, shape_).empty();
    };
    if (!fleet_.RunUntil(kPhaseMsMax, has_shape))
      return fleet_.Violate(fmt::format("no convergence: {}: {}", DifferenceFromShape(fleet_, shape_),
                                        fleet_.hosts[0].agent->CurrentStatus(fleet_.Describe(0)).detail));
    if (!ServesAllSlots(fleet_)) fleet_.Violate("keys are missing");
    if (const std::string flaw = FlawOfSurvival(fleet_, &Host::zone); !flaw.empty()) fleet_.Violate(flaw);
    std::map<std::string, int> primaries;
    for (const Host& host : fleet_.hosts) primaries[host.zone] += host.core->me().slot_count > 0 ? 1 : 0;
    for (const auto& [zone, count] : primaries)
      if (count > shape_.shards / 3 + 1) fleet_.Violate("the primaries are unbalanced");
  }

  // It is the coordinator's zone, so another node has to take over the plan.
  void LoseZone() {
    const std::string zone =
        std::ranges::min_element(fleet_.hosts, {}, [](const Host& host) { return host.volume.id; })->zone;
    for (int node = 0; node < shape_.nodes(); ++node) {
      if (fleet_.hosts[node].zone != zone) continue;
      fleet_.Kill(node, /*power_lost=*/false);
      if (!keeps_volumes_) fleet_.LoseVolume(node);
    }
    if (!fleet_.RunUntil(2 * kDefaultTimeoutMs, [this] { return ServesAllSlots(fleet_); }))
      fleet_.Violate("the cluster does not survive the loss of " + zone);
  }

  template <typename Phase>
  void Measure(std::string_view name, const Phase& phase) {
    if (!fleet_.violation.empty()) return;
    for (Host& host : fleet_.hosts) host.traffic = {};
    const Millis began_ms = fleet_.now();
    phase();
    Traffic sum;
    std::vector<uint64_t> requests;
    for (const Host& host : fleet_.hosts) {
      sum.messages += host.traffic.messages;
      sum.message_bytes += host.traffic.message_bytes;
      sum.plan_bytes += host.traffic.plan_bytes;
      requests.push_back(host.traffic.requests);
    }
    // The coordinator may change within a phase, so the two busiest nodes count as coordinators.
    std::ranges::sort(requests, std::greater());
    for (size_t rank = 2; rank < requests.size(); ++rank) sum.requests += requests[rank];
    const uint64_t nodes = fleet_.hosts.size();
    const auto count = [&](std::string_view what, uint64_t value) {
      fleet_.counters[fmt::format("{}: {}", name, what)] = value;
    };
    count("ms", static_cast<uint64_t>(fleet_.now() - began_ms));
    count("bus messages per node", sum.messages / nodes);
    count("bus bytes per node", sum.message_bytes / nodes);
    count("bytes of requests and reports per node", sum.plan_bytes / nodes);
    count("requests of the coordinators", requests[0] + requests[1]);
    count("requests per other node", sum.requests / nodes);
    if (sum.requests / nodes > kRequestsOfOtherNodesMax)
      fleet_.Violate(fmt::format("in phase {}, a node sends {} requests on average", name, sum.requests / nodes));
  }

  const shape::Shape shape_;
  const bool keeps_volumes_;
  Fleet fleet_;
};

}  // namespace

LifeResult RunLargeShape(uint64_t seed, bool trace, int nodes) { return LargeShape(seed, trace, nodes).Run(); }

}  // namespace tessera::sim
