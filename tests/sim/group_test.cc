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

// Replaces member 1 by a new node, whose disk fails after it has become a voter and before it has synchronised.
std::unique_ptr<World> GroupWithANewMemberOnAFullDisk() {
  auto world = StartGroup(1, 3, 1, 1000);
  world->Crash(1, World::Death::kProcess);
  world->history().LosesData(1);
  world->LoseVolume(1);
  world->Restart(1);
  world->after_step = [&self = *world](int) { self.DelaySynchronisation(1, 500); };
  world->Run(2000);
  world->after_step = nullptr;
  world->SetDisk(1, true, false, 0);
  return world;
}

// The nodes.conf of the new member never records that it has synchronised.
TEST(Group, AnEmptyPrimaryGivesWayToAMemberThatCrashedJustAfterJoining) {
  const std::unique_ptr<World> world = GroupWithANewMemberOnAFullDisk();
  ASSERT_TRUE(world->RunUntil(10000, [&] { return world->server(1).link_up && world->Converged(); }));
  const ReplicationOffset held = world->server(1).offset();
  ASSERT_NE(world->server(1).disk.durable.find(" copy foreign"), std::string::npos);
  for (const int n : {0, 1}) world->Crash(n, World::Death::kProcess);
  world->history().LosesData(0);
  world->LoseData(0);
  world->Heal();
  ASSERT_TRUE(world->RunUntil(10000, [&] { return world->Converged(); })) << world->violation();
  EXPECT_EQ(WritableMember(*world), 1);
  EXPECT_GE(world->server(1).offset(), held);
}

TEST(Group, AnEmptyPrimaryWaitsForAMemberThatNeverFollowedIt) {
  const auto world = StartGroup(1, 3, 1, 1000);
  world->Crash(0, World::Death::kProcess);
  ASSERT_TRUE(world->RunUntil(5000, [&] { return WritableMember(*world) == 1; }));
  world->Crash(1, World::Death::kProcess);
  world->history().LosesData(1);
  world->LoseData(1);
  world->Restart(1);
  world->Run(5000);
  EXPECT_EQ(WritableMember(*world), -1);
  EXPECT_NE(world->core(1).GroupWaitsFor().find("member n0 may have some"), std::string::npos);
  world->Restart(0);
  ASSERT_TRUE(world->RunUntil(10000, [&] { return world->Converged(); })) << world->violation();
  EXPECT_EQ(WritableMember(*world), 0);
}

// Every answer takes longer than an ordinary probe waits and than a name is resolved again, as with TLS on a starved
// machine, but less than the node timeout.
void FormOverVerySlowLinks(uint64_t seed) {
  SCOPED_TRACE(seed);
  WorldConfig config;
  config.primaries = 1;
  config.replicas = 2;
  config.options.group.name = "g";
  config.write_every_ms = 0;
  config.seed = seed;
  World world(config);
  for (int from = 0; from < 3; ++from)
    for (int to = 0; to < 3; ++to) world.DelayNetwork(from, to, 0, 1600);
  for (int n = 0; n < 3; ++n) world.Restart(n);
  const auto knows_all = [&](int n) { return !world.core(0).MemberName(world.core(n).self()).empty(); };
  EXPECT_TRUE(world.RunUntil(15000, [&] { return knows_all(0) && knows_all(1) && knows_all(2); }));
  EXPECT_TRUE(world.RunUntil(120000, [&] { return WritableMember(world) == 0; })) << world.violation();
}

TEST(Group, FormsOverVerySlowLinks) {
  for (uint64_t seed = 1; seed <= 10; ++seed) FormOverVerySlowLinks(seed);
}

TEST(Group, AnEmptyPrimaryDoesNotWaitForAWitness) {
  const auto world = StartGroup(1, 3, 1, 1000);
  for (const int n : {0, 1, 2}) world->Crash(n, World::Death::kProcess);
  for (const int n : {0, 1}) {
    world->history().LosesData(n);
    world->LoseData(n);
    world->Restart(n);
  }
  EXPECT_TRUE(world->RunUntil(5000, [&] { return WritableMember(*world) == 0; })) << world->violation();
}

}  // namespace
}  // namespace tessera::sim
