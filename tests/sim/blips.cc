#include "tests/sim/blips.h"

#include "fmt/format.h"
#include "tests/sim/world.h"

namespace tessera::sim {
namespace {

constexpr int kBlipsPerRun = 8;
enum Blip { kNodePaused, kPacketsLost, kPacketsLate, kLinksReset, kBlipKinds };

void SufferBlip(World& world, Random& random, Millis duration) {
  const int node = static_cast<int>(random.Below(world.size()));
  const auto blip = static_cast<Blip>(random.Below(kBlipKinds));
  const double share = random.Chance(0.5) ? 1 : 0.5;  // of the paths to and from the node
  if (blip == kNodePaused) world.Pause(node);
  for (int other = 0; other < world.size(); ++other) {
    for (const auto& [from, to] : {std::pair(node, other), std::pair(other, node)}) {
      if (from == to || blip == kNodePaused || !random.Chance(share)) continue;
      if (blip == kLinksReset) world.network().CutOne(node);
      blip == kPacketsLate ? world.DelayNetwork(from, to, duration, 0) : world.Block(from, to);
    }
  }
  world.Run(duration);
  blip == kNodePaused ? world.Resume(node) : world.MendNetwork();
  world.Count("blips");
}

}  // namespace

LifeResult LiveWithBlips(uint64_t seed, bool trace) {
  Random random(seed * 0x9e3779b97f4a7c15ull + 1);
  const Millis timeout = Millis{500} << random.Below(3);
  WorldConfig config;
  config.seed = seed;
  config.trace = trace;
  config.primaries = config.replicas = 3;
  config.options.node_timeout_ms = timeout;
  config.options.repl_ping_replica_period_ms = 1000;
  config.write_every_ms = timeout / 10;
  World world(config);
  world.CreateCluster();
  for (int i = 0; i < kBlipsPerRun && !world.violated(); ++i) {
    SufferBlip(world, random, random.Between(1, timeout - 1));
    world.Run(random.Between(1, timeout));
  }
  world.Run(2 * timeout + 1000);  // an election that has begun comes to its end
  return {.violation = world.violation(),
          .shape = fmt::format("blips, timeout {}", timeout),
          .trace_hash = world.trace_hash(),
          .lived_ms = world.now(),
          .counters = world.counters()};
}

}  // namespace tessera::sim
