// Candidates that ask for votes at the same time, with delays that never separate them.
#include "tests/sim/host_loss.h"
#include "tests/sim/scenario.h"

namespace tessera::sim {
namespace {

TEST(LostHosts, EveryShardGetsASuccessorInTime) {
  for (uint64_t seed = 1; seed <= 2; ++seed) EXPECT_EQ(RunWithLostHosts(seed, false).violation, "") << seed;
}

TEST_F(Scenario, ManualFailoversOfAllShardsAtOnceSucceed) {
  World& w = Cluster(5, 5);
  w.SetSteadyDelays(SteadyDelays{.link_ms = 5, .save_ms = 100});
  const std::vector<int> replicas = {5, 6, 7, 8, 9};
  for (const int n : replicas) ASSERT_EQ(w.Failover(n, FailoverMode::kPlain), "");
  EXPECT_TRUE(w.RunUntil(4000, [&] { return std::ranges::all_of(replicas, [&](int n) { return OwnsSlots(n); }); }));
}

TEST_F(Scenario, SiblingsThatHaveSplitTheVotesElectOneOfThem) {
  World& w = Cluster(3, 6);
  w.SetSteadyDelays(SteadyDelays{.link_ms = 1, .save_ms = 5});
  w.Crash(0, World::Death::kProcess);
  w.Block(3, 1);
  w.Block(6, 2);
  const auto has_voted = [&](int n) { return w.core(n).StateText().find("lastVoteEpoch 0") == std::string::npos; };
  ASSERT_TRUE(w.RunUntil(4 * kTimeout, [&] { return has_voted(1) && has_voted(2); }));
  w.MendNetwork();
  EXPECT_TRUE(w.RunUntil(4 * kTimeout, [&] { return OwnsSlots(3) || OwnsSlots(6); }));
}

TEST_F(Scenario, ACandidateThatFreezesDoesNotHoldUpItsRival) {
  for (const int frozen : {5, 6}) {
    World& w = Cluster(5, 5);
    w.SetSteadyDelays(SteadyDelays{.link_ms = 1, .save_ms = 100});
    const Epoch before = w.core(2).current_epoch();
    for (const int n : {0, 1}) w.Crash(n, World::Death::kProcess);
    while (w.core(2).current_epoch() == before && w.now() < 20 * kTimeout && !w.violated()) w.Run(1);
    w.Pause(frozen);
    EXPECT_TRUE(w.RunUntil(2 * kTimeout, [&] { return OwnsSlots(11 - frozen); }));
  }
}

}  // namespace
}  // namespace tessera::sim
