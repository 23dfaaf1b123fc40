// Scripted faults with synchronous replication. The checks are those of sync_run.h.
#include <gtest/gtest.h>

#include <algorithm>

#include "cluster/copies/restart.h"
#include "tests/sim/sync_run.h"

namespace tessera::sim {
namespace {

constexpr Millis kNodeTimeoutMs = 500;

// Node 0 is the first primary.
void RunInGroup(int replicas, cluster::InSyncOptions in_sync, const std::function<void(World&)>& script) {
  WorldConfig config = {.seed = 1};
  config.primaries = 1;
  config.replicas = replicas;
  config.options.group.name = "g";
  config.options.node_timeout_ms = kNodeTimeoutMs;
  config.options.repl_ping_replica_period_ms = 1000;
  config.options.in_sync = in_sync;
  config.log_sync = 1;
  config.full_sync_ms = 100;
  config.write_every_ms = 0;
  const auto faults = [&](World& w) {
    w.Run(2 * kNodeTimeoutMs);
    ASSERT_TRUE(ServesSlots(w.core(0).me()));
    script(w);
  };
  EXPECT_EQ(SyncRun(config, faults).Run().violation, "");
}

// Stops within a millisecond of the event.
bool Await(World& w, const std::function<bool()>& condition) {
  for (const Millis end = w.now() + 20 * kNodeTimeoutMs; w.now() < end && !w.violated(); w.Run(1))
    if (condition()) return true;
  return false;
}

bool AwaitPromotion(World& w, int n) {
  return Await(w, [&] { return ServesSlots(w.core(n).me()); });
}

void KillWithData(World& w, int n) {
  w.Crash(n, World::Death::kProcess);
  w.LoseData(n);
}

TEST(SyncScenario, ARequestToTakeOverArrivesLate) {
  RunInGroup(2, {.target = -1, .min = 0}, [](World& w) {
    w.mutable_config().log_sync = 0;
    w.Run(kNodeTimeoutMs);
    for (const int n : {1, 2}) w.HoldReplication(n, 3 * kNodeTimeoutMs, 0);
    ASSERT_TRUE(Await(w, [&] { return w.core(0).in_sync().required.empty(); }));
    w.Crash(0, World::Death::kPower);
    KillWithData(w, 2);
    w.Restart(0);
    const cluster::NodeView& replica = *w.core(0).Find(w.core(1).self().view());
    ASSERT_TRUE(Await(w, [&] { return replica.outbound_connected; }));
    w.DelayNetwork(0, 1, 6 * kNodeTimeoutMs, 0);
    w.Restart(2);
    w.Run(kNodeTimeoutMs);
    EXPECT_EQ(std::ranges::count(w.core(0).in_sync().required, w.core(1).self()), 1) << "it may win";
    w.DelayNetwork(1, 0, 5 * kNodeTimeoutMs, 0);
    w.Run(10 * kNodeTimeoutMs);
  });
}

// A new primary restarts before its first write, and its predecessor has skipped ahead in its offsets.
TEST(SyncScenario, AnAbandonedHistoryDoesNotWinByItsOffset) {
  RunInGroup(2, {.target = -1, .min = 1}, [](World& w) {
    w.HoldReplication(2, 2 * kNodeTimeoutMs, 0);
    w.Run(kNodeTimeoutMs / 5);
    w.mutable_config().log_sync = 0;
    w.Run(kNodeTimeoutMs / 5);  // only node 1 will keep these writes
    w.Crash(0, World::Death::kPower);
    w.mutable_config().log_sync = 1;
    w.Isolate(1);
    w.Restart(0);
    ASSERT_TRUE(Await(w, [&] { return w.server(0).offset() >= cluster::kOffsetsSkipped; }));
    w.MendNetwork();
    w.Isolate(0);
    ASSERT_TRUE(AwaitPromotion(w, 1));
    w.Run(10);
    for (const int n : {1, 2}) w.Crash(n, World::Death::kProcess);
    w.MendNetwork();
    for (const int n : {1, 2}) w.Restart(n);

    const cluster::NodeView& predecessor = *w.core(1).Find(w.core(0).self().view());
    ASSERT_TRUE(Await(w, [&] {
      return w.core(1).ComparesWithReplicas() && predecessor.primary == w.core(1).self() &&
             predecessor.copy.offset >= cluster::kOffsetsSkipped;
    })) << "the run does not reach its case";
    ASSERT_TRUE(Await(w, [&] { return !w.core(1).ComparesWithReplicas(); }));
    EXPECT_TRUE(ServesSlots(w.core(1).me())) << "it has handed over";
  });
}

TEST(SyncScenario, OnlyAReplicaWhoseRemovalWasNotRecordedKeepsTheWrites) {
  RunInGroup(2, {.target = -1, .min = 1}, [](World& w) {
    w.mutable_config().log_sync = 0;
    w.Run(kNodeTimeoutMs);
    w.Crash(2, World::Death::kProcess);
    w.Block(1, 0);
    w.Run(kNodeTimeoutMs / 2);
    w.Crash(0, World::Death::kPower);
    w.Restart(2);
    ASSERT_TRUE(AwaitPromotion(w, 1));
    w.Run(10);
    w.Crash(1, World::Death::kPower);
  });
}

TEST(SyncScenario, TwoSuccessorsInARowLoseTheirDataBeforeTheyHaveMembers) {
  RunInGroup(3, {.target = -1, .min = 1}, [](World& w) {
    w.mutable_config().log_sync = 0;
    w.Run(kNodeTimeoutMs);
    ASSERT_EQ(w.Failover(1, cluster::FailoverMode::kPlain), "");
    ASSERT_TRUE(AwaitPromotion(w, 1));
    w.Run(10);
    KillWithData(w, 1);
    w.Restart(1);
    int successor = -1;
    ASSERT_TRUE(Await(w, [&] {
      for (const int n : {0, 2, 3})
        if (ServesSlots(w.core(n).me())) successor = n;
      return successor >= 0;
    }));
    w.Run(10);
    w.Crash(successor, World::Death::kPower);
  });
}

TEST(SyncScenario, AnOldPrimaryReturnsAfterItsSuccessorHasLostItsVolume) {
  RunInGroup(2, {.target = -1, .min = 1}, [](World& w) {
    w.Isolate(0);
    for (const int n : {1, 2}) w.Configure(n, /*unlisted=*/0, true);
    int successor = -1;
    ASSERT_TRUE(Await(w, [&] {
      for (const int n : {1, 2})
        if (!w.core(n).in_sync().members.empty()) successor = n;
      return successor >= 0;
    }));
    w.Run(kNodeTimeoutMs);
    const int other = 3 - successor;
    ASSERT_TRUE(Await(w, [&] { return w.core(other).nodes().size() == 2; }));
    KillWithData(w, successor);
    w.LoseVolume(successor);
    for (const int n : {1, 2}) w.Configure(n, -1, true);
    w.MendNetwork();
    w.Restart(successor);
    w.Run(20 * kNodeTimeoutMs);
  });
}

TEST(SyncScenario, AGroupIsFoundedAgainByTheCopyThatItsLastPrimaryInherited) {
  RunInGroup(2, {.target = -1, .min = 1}, [](World& w) {
    w.Crash(2, World::Death::kProcess);  // it misses that node 0 is replaced and returns
    ASSERT_EQ(w.Failover(1, cluster::FailoverMode::kPlain), "");
    ASSERT_TRUE(Await(w, [&] { return w.core(1).in_sync().may_write; }));
    w.Run(4 * kNodeTimeoutMs);
    ASSERT_EQ(w.Failover(0, cluster::FailoverMode::kPlain), "");
    ASSERT_TRUE(AwaitPromotion(w, 0));
    w.Run(10);
    w.Crash(0, World::Death::kProcess);
    w.LoseVolume(0);
  });
}

// Of the two replicas of node 0.
int InSyncReplica(World& w) { return w.IndexOf(w.core(0).in_sync().members.at(0)); }

TEST(SyncScenario, AReplicaOutsideTheSetWinsIfEveryInSyncCopyHasLostData) {
  for (const bool restarts_too : {false, true})
    RunInGroup(2, {.target = 1, .min = 1}, [&](World& w) {
      w.mutable_config().log_sync = 0;
      w.Run(2 * kNodeTimeoutMs);
      const int member = InSyncReplica(w), outsider = 3 - member;
      for (const int n : {0, member}) w.Crash(n, World::Death::kPower);
      if (restarts_too) w.Crash(outsider, World::Death::kProcess);
      for (const int n : {0, member}) w.Restart(n);
      w.Run(kNodeTimeoutMs / 2);
      w.Restart(outsider);
      EXPECT_TRUE(AwaitPromotion(w, outsider));
    });
}

TEST(SyncScenario, AReplicaThatMissedAFailoverCountsUntilTheFirstWrite) {
  for (const bool has_written : {false, true})
    RunInGroup(2, {.target = 1, .min = 1}, [&](World& w) {
      w.mutable_config().log_sync = 0;
      w.Run(20 * kNodeTimeoutMs);
      const int member = InSyncReplica(w), outsider = 3 - member;
      w.Crash(outsider, World::Death::kProcess);
      w.Crash(member, World::Death::kPower);
      KillWithData(w, 0);
      w.mutable_config().log_sync = 1;
      for (const int n : {0, member}) w.Restart(n);
      ASSERT_TRUE(AwaitPromotion(w, member));
      w.Run(has_written ? 2 * kNodeTimeoutMs : 10);
      ASSERT_EQ(w.core(member).in_sync().may_write, has_written);
      ASSERT_GT(w.server(outsider).offset(), w.server(member).offset());
      for (const int n : {0, member}) w.Crash(n, World::Death::kProcess);
      for (const int n : {0, member, outsider}) w.Restart(n);
      EXPECT_EQ(AwaitPromotion(w, outsider), !has_written);
    });
}

TEST(SyncScenario, ALongerCopyThatReturnsDuringTheElectionWins) {
  RunInGroup(2, {.target = 1, .min = 1}, [](World& w) {
    w.mutable_config().log_sync = 0;
    w.Run(4 * kNodeTimeoutMs);
    const int member = InSyncReplica(w), outsider = 3 - member;
    w.Crash(outsider, World::Death::kProcess);
    w.Crash(member, World::Death::kPower);
    KillWithData(w, 0);
    for (const int n : {0, member}) w.Restart(n);
    ASSERT_TRUE(Await(w, [&] { return w.core(member).in_sync().electable; }));
    for (const int n : {0, outsider}) w.DelayNetwork(member, n, kNodeTimeoutMs, 0);
    w.Restart(outsider);
    EXPECT_TRUE(AwaitPromotion(w, outsider));
  });
}

TEST(SyncScenario, AReplicaWinsThatItsNewPrimaryHasNotSeenFollowing) {
  for (const bool restarts_too : {false, true})
    RunInGroup(2, {.target = 1, .min = 0}, [&](World& w) {
      const int successor = InSyncReplica(w), outsider = 3 - successor;
      KillWithData(w, 0);
      ASSERT_TRUE(AwaitPromotion(w, successor));
      const ReplicationOffset promoted_at = w.server(successor).offset();
      w.mutable_config().log_sync = 0;
      ASSERT_TRUE(Await(w, [&] { return w.server(outsider).offset() > promoted_at; }));
      w.Crash(successor, World::Death::kPower);
      ASSERT_EQ(w.server(successor).disk.durable.find("=all"), std::string::npos) << "the run does not reach its case";
      w.Run(kNodeTimeoutMs / 4);
      if (restarts_too) w.Crash(outsider, World::Death::kProcess);
      for (const int n : {0, successor}) w.Restart(n);
      w.Restart(outsider);
      EXPECT_TRUE(AwaitPromotion(w, outsider));
    });
}

TEST(SyncScenario, AReplicaWinsThatHadFailedBeforeItsPrimaryRestarted) {
  WorldConfig config = {.seed = 1};
  config.options.node_timeout_ms = kNodeTimeoutMs;
  config.options.in_sync = {.target = 1, .min = 0};
  config.write_every_ms = 0;
  const auto faults = [](World& w) {
    w.Run(2 * kNodeTimeoutMs);
    ASSERT_EQ(w.Failover(3, cluster::FailoverMode::kPlain), "");
    ASSERT_TRUE(AwaitPromotion(w, 3));
    w.Crash(0, World::Death::kProcess);
    w.Run(10 * kNodeTimeoutMs);
    KillWithData(w, 3);
    w.DelayNetwork(0, 3, kNodeTimeoutMs / 2, 0);
    for (const int n : {0, 3}) w.Restart(n);
    ASSERT_TRUE(Await(w, [&] { return IsReplica(w.core(0).me()); }));
    EXPECT_TRUE(AwaitPromotion(w, 0));
  };
  EXPECT_EQ(SyncRun(config, faults).Run().violation, "");
}

TEST(SyncScenario, ARepeatedRequestToTakeOverKeepsTheElectionOnSlowDisks) {
  WorldConfig config = {.seed = 1};
  config.options.node_timeout_ms = 1000;
  config.options.in_sync = {.target = 1, .min = 0};
  config.write_every_ms = 0;
  const auto faults = [](World& w) {
    w.Run(2000);
    w.SetSteadyDelays(SteadyDelays{.link_ms = 1, .save_ms = 600});
    KillWithData(w, 0);
    w.Restart(0);
    EXPECT_TRUE(AwaitPromotion(w, 3));
    w.SetSteadyDelays(std::nullopt);
  };
  EXPECT_EQ(SyncRun(config, faults).Run().violation, "");
}

TEST(SyncScenario, ALongerCopyOfAnAbandonedHistoryDoesNotWin) {
  RunInGroup(2, {.target = 1, .min = 0}, [](World& w) {
    w.mutable_config().log_sync = 0;
    w.Run(20 * kNodeTimeoutMs);
    const int member = InSyncReplica(w), outsider = 3 - member;
    const auto restart_in_sync_copies = [&] {
      for (const int n : {0, member}) w.Crash(n, World::Death::kPower);
      for (const int n : {0, member}) w.Restart(n);
    };
    w.Crash(outsider, World::Death::kProcess);
    // A primary without members skips no offsets for a replica whose process has ended.
    w.HoldReplication(member, 2 * kNodeTimeoutMs, 0);
    ASSERT_TRUE(Await(w, [&] { return w.core(0).in_sync().required.empty(); }));
    w.Run(100);
    restart_in_sync_copies();
    w.mutable_config().log_sync = 1;
    w.Run(8 * kNodeTimeoutMs);
    const int primary = ServesSlots(w.core(0).me()) ? 0 : member;  // the power failure may leave either with more
    ASSERT_TRUE(w.core(primary).in_sync().may_write);
    ASSERT_GT(w.server(outsider).offset(), w.server(primary).offset());
    restart_in_sync_copies();
    w.Restart(outsider);
    EXPECT_FALSE(AwaitPromotion(w, outsider));
  });
}

}  // namespace
}  // namespace tessera::sim
