// A primary crashes, and a supervisor restarts it at once.
#include "tests/sim/scenario.h"

namespace tessera::sim {
namespace {

constexpr Millis kLongLoadMs = 30 * kTimeout;

void CrashAndRestart(World& w, int node, Millis load_ms, World::Moving moving = World::Moving::kSameAddress) {
  w.SetSteadyDelays(SteadyDelays{.link_ms = 3, .save_ms = 15});
  w.mutable_config().fixed_load_ms = load_ms;
  w.Crash(node, World::Death::kProcess);
  w.Restart(node, moving);
}

TEST_F(Scenario, ARestartedPrimaryHandsOverBeforeANodeTimeoutHasPassed) {
  for (const int primaries : {1, 2, 3}) {
    World& w = Cluster(primaries, primaries);
    w.HoldReplication(primaries, kLongLoadMs, 0);
    w.Run(kTimeout);
    CrashAndRestart(w, 0, kLongLoadMs);
    EXPECT_TRUE(w.RunUntil(kTimeout / 2, [&] { return OwnsSlots(primaries); })) << primaries;
    EXPECT_EQ(Counted("missing ends received"), 1u);
    ASSERT_TRUE(Agreement(2 * kLongLoadMs));
    EXPECT_EQ(w.history().LostWrites(), 0);
  }
}

TEST_F(Scenario, AllPrimariesRestartAtOnceAndHandOver) {
  World& w = Cluster();
  for (const int n : {0, 1, 2}) CrashAndRestart(w, n, kLongLoadMs);
  EXPECT_TRUE(w.RunUntil(kLongLoadMs / 3, [&] { return OwnsSlots(3) && OwnsSlots(4) && OwnsSlots(5); }));
  ASSERT_TRUE(Agreement(2 * kLongLoadMs));
  EXPECT_EQ(w.history().LostWrites(), 0);
}

TEST_F(Scenario, ALoadThatEndsDuringTheHandOverLosesNothing) {
  for (Millis load_ms = 100; load_ms < 400; load_ms += 15) {
    World& w = Cluster();
    CrashAndRestart(w, 0, load_ms);
    w.Run(3 * kTimeout);
    ASSERT_TRUE(Agreement());
    ASSERT_EQ(w.violation(), "");
    EXPECT_EQ(w.history().LostWrites(), 0) << load_ms;
  }
}

TEST_F(Scenario, TheRestartedPrimaryIsElectedIfItsSuccessorDiesAtOnce) {
  World& w = Cluster();
  CrashAndRestart(w, 0, 3 * kTimeout);
  ASSERT_TRUE(w.RunUntil(kTimeout, [&] { return !IsPrimary(0); }));
  w.Crash(3, World::Death::kProcess);
  EXPECT_TRUE(w.RunUntil(8 * kTimeout, [&] { return OwnsSlots(0); }));
}

TEST_F(Scenario, APrimaryThatMayBeACloneWaitsForTheLeaseOfTheOriginal) {
  World& w = Cluster();
  w.mutable_config().same_volume = 0;
  CrashAndRestart(w, 0, kLongLoadMs, World::Moving::kNewAddress);
  w.Run(kTimeout);
  EXPECT_FALSE(OwnsSlots(3));
  EXPECT_TRUE(w.RunUntil(2 * kTimeout, [&] { return OwnsSlots(3); }));
}

TEST_F(Scenario, APrimaryThatHoldsItsOldLockDoesNotWaitAtANewAddress) {
  World& w = Cluster();
  w.mutable_config().same_volume = 1;
  CrashAndRestart(w, 0, kLongLoadMs, World::Moving::kNewAddress);
  EXPECT_TRUE(w.RunUntil(kTimeout * 3 / 4, [&] { return OwnsSlots(3); }));
}

TEST_F(Scenario, AnUndisputedPrimaryServesAsSoonAsItHasLoaded) {
  for (const int replicas : {0, 3}) {
    World& w = Cluster(3, replicas);
    CrashAndRestart(w, 0, 0);
    EXPECT_TRUE(w.RunUntil(kTimeout / 3, [&] { return OwnsSlots(0) && w.core(0).ok(); })) << replicas;
  }
}

// The spare may have become its replica after the last save of nodes.conf.
TEST_F(Scenario, ARestartedPrimaryWaitsForTheAnswerOfANodeWithoutSlots) {
  World& w = Cluster(3, 0, 1);
  const auto serves = [&] { return OwnsSlots(0) && w.core(0).ok(); };
  ASSERT_EQ(w.Meet(3, 0), "");
  w.Run(3 * kTimeout);
  w.Pause(3);
  CrashAndRestart(w, 0, 0);
  EXPECT_FALSE(w.RunUntil(kTimeout / 3, serves));
  w.Resume(3);
  EXPECT_TRUE(w.RunUntil(kTimeout / 3, serves));
}

TEST_F(Scenario, AHandOverWhileLoadingWaitsForTheAnswerOfANodeWithoutSlots) {
  World& w = Cluster(3, 3, 1);
  ASSERT_EQ(w.Meet(6, 0), "");
  w.Run(3 * kTimeout);
  w.Pause(6);
  CrashAndRestart(w, 0, kLongLoadMs);
  EXPECT_FALSE(w.RunUntil(kTimeout / 2, [&] { return OwnsSlots(3); }));
  w.Resume(6);
  EXPECT_TRUE(w.RunUntil(kTimeout / 2, [&] { return OwnsSlots(3); }));
}

TEST_F(Scenario, ANodeThatNeverAnswersDoesNotPreventAHandOver) {
  World& w = Cluster();
  w.Crash(4, World::Death::kPower);
  CrashAndRestart(w, 0, kLongLoadMs);
  EXPECT_TRUE(w.RunUntil(2 * kTimeout, [&] { return OwnsSlots(3); }));
}

TEST_F(Scenario, APrimaryThatWasAlmostSuspectedWaitsForNewsOfASuccessor) {
  World& w = Cluster();
  w.mutable_config().fixed_load_ms = 0;
  w.Crash(0, World::Death::kProcess);
  w.Run(kTimeout * 8 / 10);
  w.Restart(0);
  EXPECT_FALSE(w.RunUntil(kTimeout * 3 / 4, [&] { return OwnsSlots(0) && w.core(0).ok(); }));
  ASSERT_TRUE(Agreement());
}

}  // namespace
}  // namespace tessera::sim
