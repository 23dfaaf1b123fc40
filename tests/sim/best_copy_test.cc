// Which copy of a shard's data wins, and which nodes may decide that.
#include "tests/sim/scenario.h"

namespace tessera::sim {
namespace {

using cluster::ResetMode;

void Partition(World& w, std::initializer_list<int> one_side) {
  for (const int a : one_side)
    for (int b = 0; b < w.size(); ++b)
      if (std::ranges::find(one_side, b) == one_side.end()) {
        w.Block(a, b);
        w.Block(b, a);
      }
}

TEST_F(Scenario, AReplicaThatNeverCaughtUpWaitsForABetterCopy) {
  for (const int validity_factor : {0, 10}) {
    World& w = Cluster(3, 6, 0, false, validity_factor);  // 3 and 6 are the replicas of 0
    w.HoldReplication(6, 100 * kTimeout, 0);
    w.Isolate(6);
    ASSERT_EQ(w.Failover(3, FailoverMode::kPlain), "");
    w.Run(3 * kTimeout);
    ASSERT_TRUE(OwnsSlots(3));
    w.MendNetwork();
    ASSERT_TRUE(
        w.RunUntil(3 * kTimeout, [&] { return w.server(6).primary == w.core(3).self() && w.server(6).link_up; }));
    for (const int n : {0, 3}) w.Crash(n, World::Death::kProcess);
    w.Run(5 * kTimeout);
    EXPECT_FALSE(OwnsSlots(6));
    w.Restart(3);
    w.Restart(0);
    ASSERT_TRUE(Agreement());
    w.history().CheckAtEnd();
  }
}

// Stops in the millisecond in which `replica` learns of its new primary.
bool RunUntilItFollows(World& w, int replica, int primary) {
  for (Millis waited = 0; waited < 10 * kTimeout; ++waited) {
    if (w.core(replica).me().primary == w.core(primary).self() && !w.server(replica).saving()) return true;
    w.Run(1);
  }
  return false;
}

TEST_F(Scenario, TheOldPrimaryIsElectedIfItsSuccessorFreezesRightAfterAManualFailover) {
  for (const Millis delay_ms : {0, 30, 100}) {
    World& w = Cluster();
    ASSERT_EQ(w.Failover(3, FailoverMode::kPlain), "");
    w.Run(3 * kTimeout);
    ASSERT_EQ(w.Failover(0, FailoverMode::kPlain), "");
    ASSERT_TRUE(RunUntilItFollows(w, 3, 0));
    w.Run(delay_ms);
    w.Pause(0);
    ASSERT_TRUE(w.RunUntil(10 * kTimeout, [&] { return OwnsSlots(3); })) << delay_ms;
    w.Resume(0);
    ASSERT_TRUE(Agreement());
    w.history().CheckAtEnd();
    EXPECT_EQ(Counted("confirmed writes lost"), 0u);
  }
}

TEST_F(Scenario, AReplicaWithEqualDataIsElectedIfTheNewPrimaryDiesAtOnce) {
  World& w = Cluster(3, 6);  // 3 and 6 are the replicas of 0
  w.mutable_config().write_every_ms = 1000 * kTimeout;
  w.Run(kTimeout);
  w.Crash(0, World::Death::kProcess);
  const int first = w.core(3).self() < w.core(6).self() ? 3 : 6, second = 9 - first;
  ASSERT_TRUE(RunUntilItFollows(w, second, first));
  w.Crash(first, World::Death::kProcess);
  EXPECT_TRUE(w.RunUntil(10 * kTimeout, [&] { return OwnsSlots(second); }));
}

TEST_F(Scenario, TheOldPrimaryStandsOnlyIfNoOtherReplicaIsMissing) {
  for (const bool is_missing : {false, true}) {
    World& w = Cluster(3, 6);  // 3 and 6 are the replicas of 0
    ASSERT_EQ(w.Failover(3, FailoverMode::kPlain), "");
    ASSERT_TRUE(RunUntilItFollows(w, 0, 3));
    w.Pause(3);
    if (is_missing) w.Pause(6);
    EXPECT_NE(w.RunUntil(6 * kTimeout, [&] { return OwnsSlots(0) || OwnsSlots(6); }), is_missing);
  }
}

TEST_F(Scenario, AnOldPrimaryThatFailsToCatchUpForLongIsNotElected) {
  World& w = Cluster();
  ASSERT_EQ(w.Failover(3, FailoverMode::kPlain), "");
  ASSERT_TRUE(RunUntilItFollows(w, 0, 3));
  w.DelaySynchronisation(0, 100 * kTimeout);
  w.Run(3 * kTimeout);
  w.Crash(3, World::Death::kProcess);
  EXPECT_FALSE(w.RunUntil(10 * kTimeout, [&] { return OwnsSlots(0); }));
}

TEST_F(Scenario, AReplicaRemembersAcrossPowerLossesThatItsDataIsAnotherShards) {
  World& w = Cluster(3, 3, 0, false, 0);
  ASSERT_EQ(w.Replicate(3, 1), "");
  for (const int n : {1, 3, 4}) w.Crash(n, World::Death::kPower);
  w.Restart(3);
  w.Run(10 * kTimeout);
  EXPECT_FALSE(OwnsSlots(3));
  w.Restart(4);
  ASSERT_TRUE(w.RunUntil(10 * kTimeout, [&] { return OwnsSlots(4); }));
}

// The replica goes on receiving from its old primary until its disk lets it follow the new one.
TEST_F(Scenario, AReplicaThatChangesShardsWithAFullDiskIsNotTakenForCaughtUp) {
  World& w = Cluster();
  w.SetDisk(3, true, false, 0);
  ASSERT_EQ(w.Replicate(3, 1), World::kNotOnDiskYet);
  w.Run(2 * kTimeout);
  for (const int n : {1, 4}) w.Crash(n, World::Death::kProcess);
  w.SetDisk(3, false, false, 0);
  ASSERT_TRUE(w.RunUntil(3 * kTimeout, [&] { return w.server(3).primary == w.core(3).me().primary; }));
  w.LoseData(1);
  w.Restart(1);
  w.Run(100);
  EXPECT_EQ(w.core(3).me().copy.state, cluster::CopyState::kForeign);
  EXPECT_EQ(Counted("restarted primaries that gave way"), 0u);
}

TEST_F(Scenario, APrimaryThatLostWritesWithThePowerGivesWayToItsReplica) {
  World& w = Cluster();
  w.mutable_config().log_sync = 0;
  w.Run(2 * kTimeout);
  const size_t held = w.server(3).log.size();
  ASSERT_GT(held, w.server(0).log_synced);
  w.Crash(0, World::Death::kPower);
  w.Restart(0);
  ASSERT_TRUE(Agreement());
  EXPECT_TRUE(OwnsSlots(3));
  w.history().CheckAtEnd();
  EXPECT_EQ(Counted("confirmed writes lost"), 0u);
  EXPECT_TRUE(w.RunUntil(kTimeout, [&] { return w.server(0).log.size() >= held; }));
}

TEST_F(Scenario, APrimaryWithAFullDiskHandsOverToAHealthyReplica) {
  World& w = Cluster(3, 6);  // 3 and 6 are the replicas of 0
  for (const int n : {0, 3}) w.SetDisk(n, true, false, 0);
  w.Run(kTimeout / 2);
  EXPECT_TRUE(OwnsSlots(0));
  ASSERT_TRUE(w.RunUntil(kTimeout, [&] { return OwnsSlots(6); }));
  for (const int n : {0, 3}) w.SetDisk(n, false, false, 0);
  ASSERT_TRUE(Agreement());
  w.history().CheckAtEnd();
  EXPECT_EQ(Counted("hand-overs requested for a failing disk"), 1u);
  EXPECT_EQ(Counted("confirmed writes lost"), 0u);
}

TEST_F(Scenario, TheRoleStaysWhereItIsWhileAllDisksOfAShardFail) {
  World& w = Cluster();
  w.SetDisk(0, true, false, 0);
  for (int round = 0; round < 20; ++round) {  // the replica's disk looks healthy half of the time
    w.SetDisk(3, round % 2 == 0, false, 0);
    w.Run(3 * kTimeout);
  }
  EXPECT_TRUE(OwnsSlots(0));
  EXPECT_EQ(Counted("hand-overs requested for a failing disk"), 0u);
  EXPECT_TRUE(w.RunUntil(10 * kTimeout, [&] { return OwnsSlots(3); }));
}

TEST_F(Scenario, APrimaryThatRestartsDoesNotWaitForADeadReplica) {
  World& w = Cluster();
  for (const int n : {0, 3}) w.Crash(n, World::Death::kProcess);
  w.Restart(0);
  EXPECT_TRUE(w.RunUntil(4 * kTimeout, [&] { return w.core(0).ok(); }));
}

TEST_F(Scenario, AfterARestartOfAllTheReplicaOfALostVolumeIsElected) {
  World& w = Cluster();
  const size_t held = w.server(3).log.size();
  for (int n = 0; n < w.size(); ++n) w.Crash(n, World::Death::kProcess);
  w.LoseVolume(0);
  for (int n = 0; n < w.size(); ++n) w.Restart(n);
  ASSERT_TRUE(w.RunUntil(10 * kTimeout, [&] { return OwnsSlots(3) && w.core(1).ok(); }));
  EXPECT_GE(w.server(3).log.size(), held);
}

// The replica gets the deletions from its primary, and no news of the slot's new owner.
TEST_F(Scenario, ATakeoverDoesNotTakeBackASlotWhoseKeysHaveMoved) {
  for (const bool atomically : {false, true}) {
    World& w = Cluster();
    const Slot slot = w.tracked_slots().front();
    ASSERT_TRUE(w.core(0).me().slots.test(slot));
    const std::vector<uint64_t> values = w.server(0).data.at(slot).all();
    for (const int other : {1, 2, 4, 5}) {
      w.Block(3, other);
      w.Block(other, 3);
    }
    atomically ? w.MigrateAtomically(SlotSet().set(slot), 0, 1) : w.Reshard({slot}, 0, 1, 1000);
    ASSERT_TRUE(
        w.RunUntil(kTimeout, [&] { return w.core(1).me().slots.test(slot) && !w.server(3).data.contains(slot); }));
    w.Run(3 * kTimeout);
    ASSERT_EQ(w.Failover(3, FailoverMode::kTakeover), "");
    w.MendNetwork();
    ASSERT_TRUE(Agreement());
    ASSERT_TRUE(w.core(1).me().slots.test(slot)) << atomically;
    for (const uint64_t value : values) EXPECT_TRUE(w.server(1).data.at(slot).Has(value));
  }
}

// Each side of the partition has a majority of what it takes for the primaries. The checker reports an epoch that is
// won twice.
TEST_F(Scenario, BothSidesOfATakeoverElectInEpochsOfTheirOwn) {
  World& w = Cluster(3, 6);
  Partition(w, {0, 1, 2, 3});
  for (const int n : {4, 5}) ASSERT_EQ(w.Failover(n, FailoverMode::kTakeover), "");
  ASSERT_TRUE(w.RunUntil(10 * kTimeout, [&] { return OwnsSlots(6); }));
  for (int round = 0; round < 10; ++round) {
    ASSERT_EQ(w.Failover(IsPrimary(0) ? 3 : 0, FailoverMode::kPlain), "");
    w.Run(3 * kTimeout);
  }
  EXPECT_EQ(Counted("elections won"), 11u);
}

TEST_F(Scenario, AnswersOfAReplicaThatBecomesAVoterDoNotLengthenALease) {
  World& w = Cluster();
  Partition(w, {0, 4});
  w.Run(kTimeout * 7 / 10);
  ASSERT_TRUE(w.core(0).ok());
  const Millis lease_until_ms = w.core(0).lease_until_ms();
  w.Block(0, 4);
  ASSERT_EQ(w.Failover(4, FailoverMode::kTakeover), "");
  w.Run(20);
  ASSERT_GT(w.core(0).Find(w.core(4).self().view())->slot_count, 0);
  EXPECT_LE(w.core(0).lease_until_ms(), lease_until_ms);
  w.Run(2 * kTimeout);
}

// A node that starts with leftover keys claims their slots with epoch 0, which other new nodes have too.
TEST_F(Scenario, ANodeThatJoinsWithClaimsDoesNotTakeSlotsByAnEpochCollision) {
  World& w = Cluster(3, 0, 2);
  for (const int n : {3, 4}) {
    const NodeId id = w.core(n).self();
    ASSERT_EQ(w.Reset(n, ResetMode::kHard), "");
    for (int other = 0; other < w.size(); ++other) w.Forget(other, id);
  }
  const int stray = w.core(3).self() < w.core(4).self() ? 3 : 4, member = 7 - stray;
  ASSERT_EQ(w.Meet(member, 0), "");
  w.Run(3 * kTimeout);
  ASSERT_EQ(w.Admin(stray, [](Core& c, Millis at, Effects& e) { return c.AddSlots(at, SlotSet().set(7), e); }), "");
  ASSERT_EQ(w.Meet(stray, member), "");
  ASSERT_TRUE(Agreement());
  EXPECT_TRUE(w.core(0).me().slots.test(7));
}

TEST_F(Scenario, ANodeThatMovesAndIsResetJoinsAgainByOneMeet) {
  World& w = Cluster();
  w.Crash(3, World::Death::kProcess);
  w.Isolate(3);
  w.Restart(3, World::Moving::kNewAddress);
  ASSERT_TRUE(w.RunUntil(10 * kTimeout, [&] { return w.Serves(3); }));
  ASSERT_EQ(w.Reset(3, ResetMode::kSoft), "");
  w.Crash(3, World::Death::kProcess);
  w.Restart(3);
  ASSERT_TRUE(w.RunUntil(10 * kTimeout, [&] { return w.Serves(3); }));
  w.MendNetwork();
  ASSERT_EQ(w.Meet(3, 0), "");
  ASSERT_TRUE(Agreement());
  const auto current_secret = [&](int n) {
    const std::string text = w.core(n).SecretText();
    const size_t begin = text.find("\nsecret ") + 1;
    return text.substr(begin, text.find('\n', begin) - begin);
  };
  EXPECT_EQ(current_secret(3), current_secret(0));
}

}  // namespace
}  // namespace tessera::sim
