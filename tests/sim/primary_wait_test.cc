// A failover without a wait loses at most two seconds of writes (cluster/copies/primary_wait.h).
#include <random>

#include "tests/sim/scenario.h"

namespace tessera::sim {
namespace {

constexpr Millis kNever = 1000 * kTimeout;

class Wait : public Scenario {
 protected:
  // Node 3 has received nothing from its primary, node 0, for `lag_ms`.
  World& WithLag(Millis lag_ms, Millis timeout_ms = 5000) {
    World& w = Cluster(3, 3, 0, false, 10, timeout_ms);
    w.mutable_config().write_every_ms = 5;
    w.Run(kTimeout);
    w.HoldReplication(3, kNever, 0);
    w.Run(lag_ms);
    return w;
  }
  // None within `limit_ms`.
  std::optional<Millis> TimeUntilItLeads(int node, Millis limit_ms) {
    const Millis begin_ms = world_->now();
    return world_->RunUntil(limit_ms, [&] { return OwnsSlots(node); }) ? std::optional(world_->now() - begin_ms)
                                                                       : std::nullopt;
  }
};

TEST_F(Wait, OnlyAReplicaThatLacksOlderWritesWaitsForTwoTimeouts) {
  std::mt19937_64 random(1);  // NOLINT(bugprone-random-generator-seed)
  for (int round = 0; round < 20; ++round) {
    const bool lacks_older_writes = round % 2 == 0;
    const Millis timeout_ms = 4000 + static_cast<Millis>(random() % 12'000);
    const Millis lag_ms = static_cast<Millis>(lacks_older_writes ? 2200 + random() % 20'000 : random() % 1200);
    World& w = WithLag(lag_ms, timeout_ms);
    w.Crash(0, World::Death::kProcess);
    const Millis expected_ms = (lacks_older_writes ? 2 : 1) * timeout_ms;
    EXPECT_NEAR(TimeUntilItLeads(3, 4 * timeout_ms).value_or(0), expected_ms, 1000) << "lag " << lag_ms;
    if (lag_ms > 3000) {
      EXPECT_EQ(Counted("elections that lost more than two seconds of writes"), 1);
    }
    EXPECT_EQ(w.violation(), "");
  }
}

TEST_F(Wait, APrimaryThatReturnsInTimeKeepsAllWrites) {
  World& w = WithLag(3000);
  w.Crash(0, World::Death::kProcess);
  w.Run(8000);
  w.Restart(0);
  w.HoldReplication(3, 0, 0);
  ASSERT_TRUE(Agreement());
  EXPECT_EQ(w.history().LostWrites(), 0);
}

TEST_F(Wait, APrimaryThatServesAgainIsNotReplaced) {
  for (Millis catches_up_ms = 0; catches_up_ms < 20'000; catches_up_ms += 2500) {
    World& w = WithLag(3000);
    w.Crash(0, World::Death::kProcess);
    w.Run(6000);
    w.Restart(0);
    w.HoldReplication(3, kNever, 0);
    ASSERT_TRUE(w.RunUntil(10'000, [&] { return w.core(0).ok(); }));
    w.Run(100);
    EXPECT_TRUE(w.core(1).ok());
    w.Run(catches_up_ms);
    w.HoldReplication(3, 0, 0);
    EXPECT_FALSE(TimeUntilItLeads(3, 10'000)) << catches_up_ms;
    EXPECT_EQ(w.history().LostWrites(), 0);
  }
}

TEST_F(Wait, APrimaryThatCrashesWhileItLoadsIsAwaitedOnce) {
  World& w = WithLag(3000);
  w.mutable_config().fixed_load_ms = kNever;
  const Millis crash_ms = w.now();
  for (int round = 0; round < 5 && !OwnsSlots(3); ++round) {
    w.Crash(0, World::Death::kProcess);
    w.Run(7000);
    w.Restart(0);
    TimeUntilItLeads(3, 20'000);
  }
  EXPECT_TRUE(OwnsSlots(3));
  EXPECT_LT(w.now() - crash_ms, 67'000);
}

TEST_F(Wait, ItDoesNotAgeTheDataForTheNextFailure) {
  World& w = WithLag(200, kTimeout);
  w.Pause(3);
  w.Stop(0);
  ASSERT_TRUE(w.RunUntil(15 * kTimeout, [&] { return !w.IsAlive(0); }));
  w.Resume(3);
  w.Run(45'000);
  w.DelaySynchronisation(3, kNever);
  w.Restart(0);
  ASSERT_TRUE(w.RunUntil(10'000, [&] { return w.core(0).ok() && w.core(3).ok(); }));
  w.Run(200);
  w.Crash(0, World::Death::kProcess);
  EXPECT_TRUE(TimeUntilItLeads(3, 5 * kTimeout));
}

TEST_F(Wait, ALoadingPrimaryForWhichNoReplicaWaitsDoesNotKeepTheClusterDown) {
  World& w = Cluster(3, 3, 0, false, 10, 5000);
  w.Crash(0, World::Death::kProcess);
  w.Crash(3, World::Death::kProcess);
  w.Run(7000);
  w.Restart(3);
  w.mutable_config().fixed_load_ms = kNever;
  w.Restart(0);
  ASSERT_FALSE(w.core(1).ok());
  EXPECT_TRUE(w.RunUntil(12'000, [&] { return w.core(1).ok(); }));
}

TEST_F(Wait, NoWriteWaitsWhereNoReplicaCouldGetAMajority) {
  World& w = Cluster(2, 2, 0, false, 10, 15'000);
  for (const int node : {1, 2}) w.Pause(node);
  w.Run(10'000);
  EXPECT_EQ(Counted("write pauses"), 0);
}

TEST_F(Wait, AfterACleanStopAnyMissingWriteIsAwaitedForAMinute) {
  World& w = WithLag(200, kTimeout);  // the data would be too old for an election after that minute
  w.Pause(3);
  w.Stop(0);
  ASSERT_TRUE(w.RunUntil(15 * kTimeout, [&] { return !w.IsAlive(0); }));
  w.Resume(3);
  EXPECT_NEAR(TimeUntilItLeads(3, 100 * kTimeout).value_or(0), 60'000, 1000);
}

TEST_F(Wait, AReplicaThatWakesAfterTheWaitLeadsAtOnce) {
  World& w = WithLag(3000);
  w.Pause(3);
  w.Crash(0, World::Death::kProcess);
  w.Run(11'000);
  w.Resume(3);
  EXPECT_TRUE(TimeUntilItLeads(3, 7000));
}

TEST_F(Wait, ACacheDoesNotWait) {
  World& w = WithLag(3000);
  w.mutable_config().options.is_cache = true;
  w.Admin(0, [](Core& core, Millis at, Effects& effects) {
    cluster::Options options = core.options();
    options.is_cache = true;
    return core.SetOptions(at, options, effects), std::string();
  });
  w.Run(1000);
  w.Crash(0, World::Death::kProcess);
  EXPECT_TRUE(TimeUntilItLeads(3, 6000));
}

TEST_F(Wait, AnOperatorCanEndIt) {
  World& w = WithLag(3000);
  w.Crash(0, World::Death::kProcess);
  ASSERT_FALSE(TimeUntilItLeads(3, 7000));
  ASSERT_EQ(w.Failover(3, FailoverMode::kForce), "");
  EXPECT_TRUE(TimeUntilItLeads(3, 500));
}

TEST_F(Wait, ALoadingPrimarySucceedsItsSuccessorOnlyIfThatHasTakenNoWrites) {
  for (const bool takes_writes : {false, true}) {
    World& w = Cluster(3, 3, 0, false, 10, 5000);
    if (!takes_writes) w.mutable_config().write_every_ms = kNever;
    w.mutable_config().fixed_load_ms = 12'000;
    w.Run(kTimeout);
    w.Crash(0, World::Death::kProcess);
    w.Restart(0);
    ASSERT_TRUE(TimeUntilItLeads(3, 3000));
    w.Run(takes_writes ? 3000 : 8000);
    w.Crash(3, World::Death::kProcess);
    EXPECT_NE(TimeUntilItLeads(0, 40'000).has_value(), takes_writes);
    w.Restart(3);
    ASSERT_TRUE(Agreement(40'000));
    EXPECT_EQ(w.history().LostWrites(), 0);
  }
}

TEST_F(Wait, APrimaryThatIsCutOffTakesTwoSecondsOfWrites) {
  World& w = WithLag(0, 15'000);
  w.Isolate(0);
  const Millis cut_ms = w.now();
  ASSERT_TRUE(w.RunUntil(15'000, [&] { return Counted("write pauses") > 0; }));
  EXPECT_NEAR(w.now() - cut_ms, 1900, 500);
  const ReplicationOffset offset = w.server(0).offset();
  ASSERT_TRUE(TimeUntilItLeads(3, 16'000));
  EXPECT_EQ(w.server(0).offset(), offset);
}

TEST_F(Wait, LosingOnlyReplicasOrOnlyVotersPausesNoWrite) {
  for (const std::vector<int>& lost : {std::vector{3, 4, 5}, std::vector{1, 2, 4, 5}, std::vector{1, 3, 4}}) {
    World& w = Cluster(3, 3, 0, false, 10, 15'000);
    for (const int node : lost) w.Pause(node);
    w.Run(10'000);
    EXPECT_EQ(Counted("write pauses"), 0);
  }
}

TEST_F(Wait, AWinThatWasNeverAnnouncedDoesNotReplaceTheResumedPrimary) {
  World& w = Cluster(3, 3, 0, false, 10, 5000);
  w.mutable_config().fixed_load_ms = 3000;
  w.Crash(0, World::Death::kProcess);
  w.Restart(0);
  for (const Millis end_ms = w.now() + 3000; !OwnsSlots(3) && w.now() < end_ms;) w.Run(1);
  ASSERT_TRUE(OwnsSlots(3));
  w.Isolate(3);
  w.Run(50);  // for its save
  w.Crash(3, World::Death::kPower);
  ASSERT_TRUE(w.RunUntil(20'000, [&] { return w.core(0).ok(); }));
  ASSERT_TRUE(OwnsSlots(0));
  w.Run(3000);
  w.MendNetwork();
  w.Restart(3);
  ASSERT_TRUE(OwnsSlots(3));
  ASSERT_TRUE(Agreement());
  EXPECT_TRUE(OwnsSlots(0));
}

}  // namespace
}  // namespace tessera::sim
