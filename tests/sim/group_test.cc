// Scripted scenarios for failover groups.
#include <gtest/gtest.h>

#include "tests/sim/world.h"

namespace tessera::sim {
namespace {

std::unique_ptr<World> StartGroup(uint64_t seed, int members, int witnesses, Millis timeout_ms) {
  WorldConfig config;
  config.seed = seed;
  config.primaries = 1;
  config.replicas = members - 1 - witnesses;
  config.spares = witnesses;
  config.options.group.name = "g";
  config.options.node_timeout_ms = timeout_ms;
  config.options.repl_ping_replica_period_ms = 1000;
  config.write_every_ms = 200;
  auto world = std::make_unique<World>(config);
  world->CreateCluster();
  world->Run(timeout_ms + 1000);
  return world;
}

int WritableMember(World& world) {
  for (int n = 0; n < world.size(); ++n)
    if (world.Serves(n) && world.core(n).ok() && ServesSlots(world.core(n).me()) && !world.WritesPaused(n)) return n;
  return -1;
}

TEST(Group, WritesResumeSoonAfterTheNodeTimeout) {
  constexpr Millis kTimeoutMs = 2000;
  std::vector<Millis> delays;
  for (uint64_t seed = 1; seed <= 9; ++seed) {
    const auto world = StartGroup(seed, seed % 3 == 0 ? 5 : 3, seed % 3 == 1 ? 1 : 0, kTimeoutMs);
    ASSERT_EQ(WritableMember(*world), 0) << world->violation();
    world->Crash(0, World::Death::kProcess);
    const Millis killed_ms = world->now();
    while (WritableMember(*world) < 0 && world->now() - killed_ms < 5 * kTimeoutMs && !world->violated()) world->Run(5);
    ASSERT_GT(WritableMember(*world), 0) << "seed " << seed << ": " << world->violation();
    delays.push_back(world->now() - killed_ms - kTimeoutMs);
  }
  // The simulated network delays one message in a hundred by up to 200 ms.
  std::ranges::sort(delays);
  EXPECT_LE(delays[6], 200) << testing::PrintToString(delays);
}

// With four voters left, each of the two candidates needs the other's vote.
TEST(AllVoters, RivalCandidatesTakeTurns) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    WorldConfig config;
    config.seed = seed;
    config.options.all_vote = true;
    config.options.node_timeout_ms = 2000;
    config.write_every_ms = 0;
    World world(config);
    world.CreateCluster();
    world.Run(3000);
    for (int from = 2; from < 6; ++from)
      for (int to = 2; to < 6; ++to) world.DelayNetwork(from, to, 0, 40);
    world.Crash(0, World::Death::kProcess);
    world.Crash(1, World::Death::kProcess);
    const auto replaced = [&] { return ServesSlots(world.core(3).me()) && ServesSlots(world.core(4).me()); };
    EXPECT_TRUE(world.RunUntil(4000, replaced)) << "seed " << seed << ": " << world.violation();
  }
}

// The replica that a forced failover elects must wait for the lease of a primary that it cannot reach.
TEST(Group, AForcedFailoverWaitsForTheOldLease) {
  const auto world = StartGroup(1, 3, 0, 5000);
  world->Isolate(0);
  ASSERT_EQ(world->Failover(1, cluster::FailoverMode::kForce), "");
  world->Run(2000);
  EXPECT_TRUE(ServesSlots(world->core(1).me()));
  EXPECT_FALSE(world->core(1).ok());
  EXPECT_EQ(WritableMember(*world), 0);
  world->Run(4000);
  EXPECT_EQ(WritableMember(*world), 1);
  EXPECT_EQ(world->violation(), "");
}

}  // namespace
}  // namespace tessera::sim
