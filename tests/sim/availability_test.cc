// Faults that a cluster with listed voters must survive as well as one in which the primaries vote.
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/sim/shape/comparison.h"
#include "tests/sim/shape/replay.h"

namespace tessera::sim {
namespace {

using enum Fault::Kind;

class Availability : public ::testing::Test {
 protected:
  Replay& Form(const Schedule& schedule, Replay::Rule rule = Replay::Rule::kOfSchedule) {
    TearDown();
    replay_ = std::make_unique<Replay>(schedule, rule);
    return *replay_;
  }
  void TearDown() override {
    if (replay_ != nullptr) {
      EXPECT_EQ(replay_->fleet().violation, "");
    }
  }
  bool ServesAfter(const Fault& fault) {
    replay_->Suffer(fault);
    return replay_->ServedSlots().all();
  }
  std::vector<int> Replicas() const {
    std::vector<int> replicas;
    for (int node = 0; node < std::ssize(replay_->fleet().hosts); ++node)
      if (replay_->fleet().hosts[node].linked_to >= 0) replicas.push_back(node);
    return replicas;
  }
  const cluster::Voters& VotersOf(int node) const { return replay_->fleet().hosts[node].core->voters(); }

  std::unique_ptr<Replay> replay_;
};

TEST_F(Availability, TwoPrimariesStopTogether) {
  const std::vector<int> primaries = Form({}).Primaries();
  EXPECT_TRUE(ServesAfter({kStop, {primaries[0], primaries[1]}}));
}

TEST_F(Availability, AllPrimariesStopTogether) {
  for (const bool all_vote : {false, true}) EXPECT_TRUE(ServesAfter({kStop, Form({.all_vote = all_vote}).Primaries()}));
}

// The first primary has no successor. Its lease would outlast the wait of the last node.
TEST_F(Availability, AShardAndAnotherVoterStop) {
  const std::vector<int> primaries = Form({.node_timeout_ms = 15000, .requires_full_coverage = false}).Primaries();
  for (const int primary : primaries) {
    Form({.node_timeout_ms = 15000, .requires_full_coverage = false});
    std::vector<int> nodes = replay_->NodesOfShardOf(primary);
    if (nodes.front() == primary) std::swap(nodes.front(), nodes.back());
    const SlotSet lost = replay_->fleet().hosts[primary].core->me().slots;
    nodes.push_back(primary == primaries[0] ? primaries[1] : primaries[0]);
    replay_->Suffer({kStop, nodes, 300});
    EXPECT_EQ(replay_->ServedSlots(), ~lost);
  }
}

// The returning node's gossip shows the dead nodes as healthy.
TEST_F(Availability, DeadNodesDoNotGetTheirVotesBack) {
  for (size_t first = 0; first < 4; ++first) {
    Form({.shape = {4, 1}});
    const std::vector<int> replicas = Replicas();
    replay_->fleet().Stop(replicas[first]);
    EXPECT_TRUE(ServesAfter({kPowerLoss, {replicas[(first + 1) % 4], replicas[(first + 2) % 4]}}));
    replay_->fleet().Start(replicas[first], /*new_address=*/false);
    EXPECT_TRUE(ServesAfter({kKill}));
    EXPECT_LE(replay_->changes_of_voters(), 1U);
  }
}

TEST_F(Availability, NodesWithOneNameDoNotForgetEachOther) {
  const int primary = Form({.shape = {1, 2}}).Primaries().front();
  Fleet& fleet = replay_->fleet();
  for (int node = 0; node < 3; ++node) {
    fleet.hosts[node].name = fleet.hosts[primary].name;
    fleet.ApplyOptions(node);
  }
  fleet.Run(5000);
  EXPECT_TRUE(ServesAfter({.kind = kCut, .links = {{primary, (primary + 1) % 3}, {primary, (primary + 2) % 3}}}));
  fleet.Kill(primary, /*power_lost=*/false);
  fleet.Start(primary, /*new_address=*/false);
  fleet.Run(20'000);
  EXPECT_FALSE(fleet.hosts[primary].core->ok());
  EXPECT_EQ(fleet.hosts[primary].core->nodes().size(), 3U);
}

TEST_F(Availability, APrimaryServesAfterItsStopIsCancelled) {
  const std::vector<int> primaries = Form({}).Primaries();
  Fleet& fleet = replay_->fleet();
  fleet.Operate(primaries[0],
                [&](cluster::Core& core, cluster::Effects& effects) { core.BeginStop(fleet.now(), true, effects); });
  fleet.Run(100);
  fleet.Operate(primaries[0],
                [&](cluster::Core& core, cluster::Effects& effects) { core.CancelHandOver(fleet.now(), effects); });
  EXPECT_TRUE(ServesAfter({kKill}));
  EXPECT_EQ(replay_->Primaries(), primaries);
}

// The plan forgets no voter by itself, because the stopped node may return.
TEST_F(Availability, ThePlanNamesLostVotersWhileAnotherNodeIsDown) {
  Form({.shape = {1, 3}, .machines = 4, .all_vote = true});
  const std::vector<int> replicas = Replicas();
  EXPECT_TRUE(ServesAfter({kStop, {replicas[0]}}));
  EXPECT_TRUE(ServesAfter({kReturnEmpty, {replicas[1], replicas[2]}}));
}

TEST_F(Availability, AllReplicasAreKilledTogether) {
  for (const int shards : {2, 3, 4}) {
    Form({.shape = {shards, 1}});
    EXPECT_TRUE(ServesAfter({kKill, Replicas()})) << shards;
  }
}

TEST_F(Availability, FewerNodesThanShardsAreKilledTogether) {
  std::vector<int> primaries = Form({.shape = {4, 1}}).Primaries();
  primaries.pop_back();
  EXPECT_TRUE(ServesAfter({kPowerLoss, primaries}));
}

TEST_F(Availability, OneShardLosesBothReplicas) {
  Form({.shape = {1, 2}});
  EXPECT_TRUE(ServesAfter({kStop, Replicas()}));
  EXPECT_TRUE(ServesAfter({kReturn}));
  for (const int replica : Replicas()) EXPECT_TRUE(ServesAfter({kPowerLoss, {replica}}));
  EXPECT_TRUE(ServesAfter({kReturn}));
  EXPECT_TRUE(ServesAfter({kPowerLoss, replay_->Primaries()}));
}

TEST_F(Availability, ARollingRestartOfReplicasKeepsTheVoters) {
  Form({});
  EXPECT_TRUE(ServesAfter({kRollingRestart, Replicas()}));
  EXPECT_EQ(replay_->changes_of_voters(), 0U);
}

TEST_F(Availability, AFailoverKeepsTheVotersForAWhile) {
  for (size_t shard = 0; shard < 3; ++shard) {
    const std::vector<int> primaries = Form({}).Primaries();
    const int witness = primaries[(shard + 1) % 3];
    const cluster::Voters before = VotersOf(witness);
    replay_->fleet().Kill(primaries[shard], /*power_lost=*/false);
    replay_->fleet().Run(4 * Schedule().node_timeout_ms);
    EXPECT_TRUE(replay_->ServedSlots().all());
    EXPECT_EQ(VotersOf(witness).Text(), before.Text());
  }
}

TEST_F(Availability, TheNodesOfTwoShardsReturnEmpty) {
  for (const bool replaces : {false, true}) {
    for (const bool all_vote : {false, true}) {
      const std::vector<int> primaries = Form({.all_vote = all_vote, .replaces_lost_shards = replaces}).Primaries();
      std::vector<int> lost = replay_->NodesOfShardOf(primaries[0]);
      std::ranges::copy(replay_->NodesOfShardOf(primaries[1]), std::back_inserter(lost));
      EXPECT_TRUE(ServesAfter({kReturnEmpty, lost})) << replaces << all_vote;
    }
  }
}

TEST_F(Availability, ZonesThatLoseEachOtherKeepTheVoters) {
  const Schedule schedule = {.shape = {2, 2}};
  for (int zone = 0; zone < 3; ++zone) {
    Form(schedule);
    EXPECT_TRUE(ServesAfter(ZonesLoseEachOther(schedule, zone, (zone + 1) % 3)));
    EXPECT_EQ(replay_->changes_of_voters(), 0U);
  }
}

TEST_F(Availability, APrimaryThatCannotConnectGoesOnServing) {
  for (const Replay::Rule rule : {Replay::Rule::kPrimaries, Replay::Rule::kOfSchedule}) {
    const std::vector<int> primaries = Form({}, rule).Primaries();
    Fault firewall = {kFirewall};
    for (int other = 0; other < 6; ++other) firewall.links.emplace_back(primaries[0], other);
    EXPECT_TRUE(ServesAfter(firewall));
    EXPECT_EQ(replay_->Primaries(), primaries);
  }
}

// Two of four voters are no majority, neither for its lease nor for its failure.
TEST_F(Availability, APrimaryWithoutALeaseIsReplaced) {
  for (const bool reaches_replica : {true, false}) {
    const std::vector<int> primaries = Form({.shape = {4, 1}}, Replay::Rule::kPrimaries).Primaries();
    Fault cut = {.kind = kCut, .links = {{primaries[0], primaries[1]}, {primaries[0], primaries[2]}}};
    if (!reaches_replica)
      for (const int node : replay_->NodesOfShardOf(primaries[0])) cut.links.emplace_back(primaries[0], node);
    std::erase(cut.links, std::pair(primaries[0], primaries[0]));
    EXPECT_TRUE(ServesAfter(cut)) << reaches_replica;
  }
}

// The primary proposes a set without its replica before it notices that it has lost the majority.
TEST_F(Availability, ASynchronousPrimaryThatReachesOneNodeIsReplaced) {
  const std::vector<int> primaries = Form({.synchronous = true}).Primaries();
  Fault cut = {kCut};
  for (int other = 0; other < 6; ++other)
    if (other != primaries[0] && other != primaries[1]) cut.links.emplace_back(primaries[0], other);
  EXPECT_TRUE(ServesAfter(cut));
}

// Its failure would stop the other shards too.
TEST_F(Availability, APrimaryWithoutALeaseStaysIfItHasNoReplica) {
  const std::vector<int> primaries = Form({.shape = {4, 0}, .zones = 0}, Replay::Rule::kPrimaries).Primaries();
  replay_->Suffer({.kind = kCut, .links = {{primaries[0], primaries[1]}, {primaries[0], primaries[2]}}});
  EXPECT_EQ(replay_->ServedSlots(), ~replay_->fleet().hosts[primaries[0]].core->me().slots);
}

TEST(Comparison, CountsTheClassThatTheManualLists) {
  Schedule schedule = {.shape = {1, 2}};
  const int primary = Replay(schedule, Replay::Rule::kPrimaries).Primaries().front();
  schedule.faults = {{kKill, {(primary + 1) % 3, (primary + 2) % 3}}};
  const LifeResult result = CompareWithPrimariesRule(schedule);
  EXPECT_EQ(result.violation, "");
  EXPECT_TRUE(result.counters.contains("only the primaries' rule survives: half of the voters fail together"));
}

}  // namespace
}  // namespace tessera::sim
