// The fixture of the simulator's scripted scenarios: a cluster that has formed and takes writes.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/sim/world.h"

namespace tessera::sim {

using cluster::FailoverMode;
using cluster::NodeView;

inline constexpr Millis kTimeout = 1000;

class Scenario : public ::testing::Test {
 protected:
  // Nodes 0, 1, 2 are the primaries, 3, 4, 5 their replicas.
  World& Cluster(int primaries = 3, int replicas = 3, int spares = 0, bool seeds = false, int validity_factor = 10,
                 Millis timeout_ms = kTimeout) {
    WorldConfig c;
    c.options.has_seeds = seeds;
    c.options.replica_validity_factor = validity_factor;
    c.seed = 42;
    c.primaries = primaries;
    c.replicas = replicas;
    c.spares = spares;
    c.options.node_timeout_ms = timeout_ms;
    c.options.repl_ping_replica_period_ms = 1000;
    world_ = std::make_unique<World>(c);
    world_->CreateCluster();
    world_->Run(3000);
    EXPECT_EQ(world_->violation(), "");
    return *world_;
  }
  void TearDown() override {
    if (world_) {
      EXPECT_EQ(world_->violation(), "");
    }
  }
  bool IsPrimary(int n) { return world_->core(n).me().is(cluster::kPrimary); }
  bool OwnsSlots(int n) { return IsPrimary(n) && world_->core(n).me().slot_count > 0; }
  bool Agreement(Millis limit = 20 * kTimeout) {
    std::string why;
    bool agreed = world_->RunUntil(limit, [&] { return world_->Converged(&why); });
    EXPECT_TRUE(agreed) << why;
    return agreed;
  }
  uint64_t Counted(const char* what) {
    auto it = world_->counters().find(what);
    return it == world_->counters().end() ? 0 : it->second;
  }

  std::unique_ptr<World> world_;
};

}  // namespace tessera::sim
