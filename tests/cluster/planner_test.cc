// Single decisions of the planner. tests/sim/shape runs it in whole clusters.
#include "cluster/shape/planner.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <ranges>

#include "cluster/shape/borrowing.h"
#include "cluster/shape/layout.h"

namespace tessera::cluster::shape {
namespace {

class PlannerTest : public testing::Test {
 protected:
  static NodeId IdOf(size_t index) { return NodeId(std::string(NodeId::kLength, static_cast<char>('0' + index))); }

  // Three primaries, followed by a replica of each.
  PlannerTest() {
    for (const int slots : {5461, 5462, 5461}) Add(slots, {});
    for (size_t primary = 0; primary < 3; ++primary) Add(0, IdOf(primary));
    observation_.observer = IdOf(0);
  }

  void Add(int slots, const NodeId& primary) {
    Member member;
    Report& report = member.report.emplace();
    member.id = report.id = IdOf(observation_.members.size());
    member.label = report.name = "node-" + std::to_string(observation_.members.size());
    member.slots = report.slots = slots;
    member.primary = report.primary = primary;
    member.shard = primary.empty() ? member.id : primary;
    report.assigned_slots = kSlotCount;
    report.replica = report.in_sync = report.electable = report.settled = !primary.empty();
    report.serves = report.synced = report.volunteers = report.accepts_writes = true;
    observation_.members.push_back(member);
  }

  Report& ReportOf(size_t index) { return *observation_.members[index].report; }

  void Fail(size_t index) {
    observation_.members[index].down = true;
    observation_.members[index].report.reset();
  }

  void AddGroup(const std::vector<Slot>& slots) {
    observation_.groups.push_back({slots});
    size_t next = 0;
    for (Member& member : observation_.members) {
      for (int i = 0; i < member.slots; ++i) member.owned.set(next++);
      member.report->colocates = true;
      member.report->max_imbalance_percent = 10;
    }
  }

  // One letter for each node. Nodes are added as needed.
  void SetZones(std::string_view zones) {
    while (observation_.members.size() < zones.size()) Add(0, {});
    for (size_t index = 0; index < zones.size(); ++index) ReportOf(index).zone = zones[index];
  }

  void ReplicateSynchronously() {
    for (Member& member : observation_.members) {
      member.report->durability = {.target_sync_replicas = -1, .min_sync_replicas = 1};
      member.report->min_replicas = 1;
    }
  }

  void LetAllVote() {
    for (Member& member : observation_.members) member.report->wants_all_voters = true;
  }

  // One digit for each node that the shape has a place for.
  std::string MembersFor(Shape shape) const {
    std::string digits;
    for (const Member* member : MakeLayout(observation_, shape, /*may_shrink=*/true).staying)
      digits += member->label.back();
    return digits;
  }

  Plan PlanFor(int shards) const { return MakePlan(observation_, {.shape = {shards, 1}}); }

  Step OnlyStepFor(int shards) const {
    const Plan plan = PlanFor(shards);
    EXPECT_LE(plan.steps.size(), 1u);
    return plan.steps.empty() ? Step() : plan.steps.front();
  }

  Observation observation_;
};

TEST_F(PlannerTest, ToleratesASmallImbalance) {
  observation_.members[0].slots = ReportOf(0).slots += 50;
  observation_.members[1].slots = ReportOf(1).slots -= 50;
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  observation_.members[0].slots = ReportOf(0).slots += 50;
  observation_.members[1].slots = ReportOf(1).slots -= 50;
  EXPECT_EQ(PlanFor(3).detail, "moving 99 slots from node-0 to node-1");
}

TEST_F(PlannerTest, GathersAGroupIfAllNodesAgree) {
  AddGroup({1, 6000, 6001});
  EXPECT_EQ(OnlyStepFor(3), (Step{Step::Kind::kMigrate, IdOf(0), IdOf(1), 1, 0, {1}}));
  ReportOf(5).colocates = false;
  EXPECT_EQ(PlanFor(3).state, State::kDone);
}

TEST_F(PlannerTest, DoesNotWaitForAGroup) {
  AddGroup({1, 6000, 6001});
  ReportOf(0).defers_gathering = true;
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  ReportOf(0).defers_gathering = false;
  ReportOf(4).out_of_memory = true;
  EXPECT_EQ(PlanFor(3).state, State::kDone);
}

TEST_F(PlannerTest, ADissolvedShardPassesOnItsGroupsFirst) {
  for (const Slot first : {0, 5461, 10923}) AddGroup({first, static_cast<Slot>(first + 5000)});
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  EXPECT_EQ(OnlyStepFor(2).chosen.size(), 2u);
}

TEST_F(PlannerTest, MovesFewerSlotsAtOnceIfTheyAreLarge) {
  for (size_t primary = 0; primary < 3; ++primary) ReportOf(primary).data_bytes = uint64_t{5461} << 24;
  EXPECT_EQ(OnlyStepFor(2).kind, Step::Kind::kMigrate);
  EXPECT_LE(OnlyStepFor(2).slots, 4);
}

TEST_F(PlannerTest, KeepsADeadReplicaWhileItsShardMissesIt) {
  Fail(4);
  EXPECT_EQ(PlanFor(3).state, State::kWaiting);
  observation_.members[4].replaced = true;
  EXPECT_EQ(OnlyStepFor(3), (Step{Step::Kind::kForget, IdOf(0), IdOf(4)}));
}

TEST_F(PlannerTest, ForgetsNoNodeOfADeadShard) {
  for (const size_t index : {1, 4}) {
    Fail(index);
    observation_.members[index].replaced = true;
  }
  Add(0, {});
  EXPECT_EQ(PlanFor(3).state, State::kWaiting);
  EXPECT_EQ(OnlyStepFor(3), Step());
}

TEST_F(PlannerTest, TakesNoStepInAMinority) {
  for (const size_t index : {3, 4, 5}) Fail(index);
  Add(0, {});
  EXPECT_EQ(OnlyStepFor(3).kind, Step::Kind::kReplicate);
  ReportOf(0).serves = false;
  EXPECT_EQ(OnlyStepFor(3), Step());
}

TEST_F(PlannerTest, IsNotDoneBeforeEveryPrimaryServes) {
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  ReportOf(1).serves = false;
  EXPECT_EQ(PlanFor(3).state, State::kWorking);
}

TEST_F(PlannerTest, IsNotDoneBeforeAFailoverWouldWork) {
  observation_.voters_change = true;
  EXPECT_EQ(PlanFor(3).state, State::kWorking);
  observation_.voters_change = ReportOf(4).in_sync = false;
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  ReplicateSynchronously();
  EXPECT_EQ(PlanFor(3).detail, "waiting for node-1 to have a replica in sync");
}

TEST_F(PlannerTest, RepairsAlthoughItCannotShrink) {
  for (size_t primary = 0; primary < 3; ++primary) ReportOf(primary).data_bytes = 1000;
  ReportOf(0).capacity_bytes = 1400;
  EXPECT_TRUE(PlanFor(2).detail.starts_with("cannot shrink: each of 2 shards would hold 1500 bytes"));
  ReportOf(3).replica = false;
  ReportOf(3).primary = observation_.members[3].primary = {};
  EXPECT_EQ(OnlyStepFor(2).kind, Step::Kind::kReplicate);
}

TEST_F(PlannerTest, ExchangesReplicasUnlessThatStopsWrites) {
  for (size_t index = 0; index < 6; ++index) ReportOf(index).zone = std::to_string(index % 3);
  EXPECT_EQ(OnlyStepFor(3).kind, Step::Kind::kReplicate);
  for (size_t index = 0; index < 6; ++index) ReportOf(index).min_replicas = 1;
  EXPECT_EQ(PlanFor(3).state, State::kDone);
}

TEST_F(PlannerTest, BeginsNoExchangeThatItCannotFinish) {
  for (size_t index = 0; index < 6; ++index) {
    ReportOf(index).zone = std::to_string(index % 3);
    ReportOf(index).sync_eligible = false;
  }
  // These shards lack an eligible replica, so none of their replicas may leave.
  for (const size_t index : {1, 2}) ReportOf(index).durability.min_sync_replicas = 1;
  EXPECT_EQ(OnlyStepFor(3), Step());
}

TEST_F(PlannerTest, DoesNotFailOverToANodeThatPromisesLessOrIsTooSmall) {
  Add(0, IdOf(0));
  ReportOf(0).draining = true;
  ReportOf(0).data_bytes = 1000;
  ReportOf(0).durability.persistence = ReportOf(6).durability.persistence = Persistence::kAof;
  EXPECT_EQ(OnlyStepFor(3).node, IdOf(6));
  ReportOf(6).capacity_bytes = 999;
  EXPECT_EQ(PlanFor(3).state, State::kWaiting);
  EXPECT_EQ(OnlyStepFor(3), Step());
}

TEST_F(PlannerTest, ANewShardNeedsTheDurabilityAndTheFunctionsOfTheOthers) {
  for (size_t index = 0; index < 6; ++index) {
    ReportOf(index).durability.persistence = Persistence::kAof;
    ReportOf(index).functions = 7;
  }
  Add(0, {});
  Add(0, IdOf(6));
  EXPECT_EQ(PlanFor(4).state, State::kWaiting);
  ReportOf(6).durability.persistence = Persistence::kAofAlways;
  EXPECT_EQ(OnlyStepFor(4).kind, Step::Kind::kCopyFunctions);
}

TEST_F(PlannerTest, GivesTheThirdZoneAPlace) {
  SetZones("abbbaaccc");
  EXPECT_EQ(PlanFor(3).detail, "making node-6 a replica of node-2");
}

TEST_F(PlannerTest, KeepsTheOrderOfNamesIfThatSurvives) {
  SetZones("abcbaaccc");
  EXPECT_EQ(PlanFor(3).state, State::kDone);
}

TEST_F(PlannerTest, LeavesNoZoneHalfOfTheMembersIfAllVote) {
  SetZones("abcbaac");
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  LetAllVote();
  EXPECT_EQ(PlanFor(3).detail, "making node-6 a replica of node-2");
  EXPECT_EQ(MembersFor({3, 1}), "012346");
  EXPECT_EQ(MembersFor({2, 2}), "012346");
}

TEST_F(PlannerTest, LeavesNoHostHalfOfTheMembersIfAllVote) {
  SetZones("aaaaaaa");
  for (size_t index = 0; index < 7; ++index) ReportOf(index).host = "xyzyxxz"[index];
  LetAllVote();
  EXPECT_EQ(MembersFor({3, 1}), "012346");
}

TEST_F(PlannerTest, GivesNoZoneAllCopiesOfAShardForTheVotesOfAHost) {
  SetZones("aaabbbb");
  for (size_t index = 0; index < 7; ++index) ReportOf(index).host = "vvvwxyz"[index];
  LetAllVote();
  EXPECT_EQ(MembersFor({3, 1}), "012345");
}

TEST_F(PlannerTest, ExchangesNoMemberForTheVotesUnlessThatHelps) {
  SetZones("abcbcad");
  LetAllVote();
  EXPECT_EQ(MembersFor({3, 1}), "012345");
  // The first zone would still have three of six.
  SetZones("abcaaab");
  EXPECT_EQ(MembersFor({2, 2}), "012345");
}

TEST_F(PlannerTest, KeepsTheMembersWhileANodeDoesNotReportThatAllVote) {
  SetZones("abcbaac");
  LetAllVote();
  ReportOf(3).wants_all_voters = false;
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  // The earlier rule still holds.
  SetZones("abbbaac");
  EXPECT_EQ(MembersFor({3, 1}), "012346");
}

TEST_F(PlannerTest, GivesANodeOfAnotherDeploymentNoPlaceForItsZone) {
  SetZones("abbbaac");
  ReportOf(6).name = "other-6";
  EXPECT_EQ(PlanFor(3).state, State::kDone);
  observation_.has_join_secret = true;
  EXPECT_EQ(OnlyStepFor(3).node, IdOf(6));
}

TEST_F(PlannerTest, LendsASpareToASynchronousShardInOneZone) {
  SetZones("abcacba");
  ReplicateSynchronously();
  EXPECT_EQ(PlanFor(3).detail, "making node-6 a replica of node-0, while its shard exchanges a replica");
  observation_.members.pop_back();
  Add(0, IdOf(0));
  ReplicateSynchronously();
  EXPECT_EQ(PlanFor(3).detail, "making node-3 a replica of node-1, to spread the copies");
}

TEST_F(PlannerTest, BorrowsOnlyASpareThatConfirmsWrites) {
  SetZones("abcbcaccc");
  ReplicateSynchronously();
  ReportOf(7).can_be_borrowed = ReportOf(8).can_be_borrowed = true;
  ReportOf(7).sync_eligible = false;
  EXPECT_TRUE(BorrowSpares(observation_).empty());
  Fail(3);
  EXPECT_EQ(BorrowSpares(observation_), (std::vector{Step{Step::Kind::kBorrow, IdOf(8), IdOf(0)}}));
  ReportOf(8).unreachable = {IdOf(0)};
  EXPECT_TRUE(BorrowSpares(observation_).empty());
}

TEST_F(PlannerTest, BorrowsNoSpareUnlessThatRestoresWrites) {
  SetZones("abcbcacc");
  Fail(3);
  ReportOf(0).min_replicas = 2;
  ReportOf(6).can_be_borrowed = true;
  EXPECT_TRUE(BorrowSpares(observation_).empty());
  ReportOf(7).can_be_borrowed = true;
  EXPECT_EQ(BorrowSpares(observation_).size(), 2u);
}

TEST_F(PlannerTest, SpreadsANewShardBeforeItGetsSlots) {
  Add(0, {});
  Add(0, IdOf(6));
  SetZones("abcbcaaa");
  ReplicateSynchronously();
  EXPECT_EQ(PlanFor(4).detail, "making node-7 a replica of node-1, to spread the copies");
  SetZones("abcbaaaa");
  EXPECT_EQ(PlanFor(5).state, State::kWaiting);
  EXPECT_EQ(OnlyStepFor(4).kind, Step::Kind::kMigrate);
}

TEST_F(PlannerTest, FormsInTwoRounds) {
  observation_.members.clear();
  observation_.unowned.set();
  SetZones("aabbcc");
  const Plan replication = PlanFor(3);
  ASSERT_EQ(replication.steps.size(), 3u);
  for (const Step& step : replication.steps) {
    Member& replica = *std::ranges::find(observation_.members, step.node, &Member::id);
    EXPECT_NE(replica.report->zone, std::ranges::find(observation_.members, step.other, &Member::id)->report->zone);
    replica.primary = replica.report->primary = step.other;
    replica.report->replica = true;
  }
  std::vector<Slot> claimed;
  for (const Step& step : PlanFor(3).steps) claimed.insert(claimed.end(), step.chosen.begin(), step.chosen.end());
  EXPECT_TRUE(std::ranges::equal(claimed, std::views::iota(0, int{kSlotCount})));
}

TEST_F(PlannerTest, ForgetsAllDeadNodesInOneStep) {
  for (const size_t index : {6, 7, 8}) {
    Add(0, {});
    Fail(index);
  }
  EXPECT_EQ(OnlyStepFor(3).other, IdOf(6));
  EXPECT_EQ(OnlyStepFor(3).further, (std::vector{IdOf(7), IdOf(8)}));
}

TEST_F(PlannerTest, MigratesBetweenDisjointPairs) {
  for (const size_t primary : {6, 8}) {
    Add(0, {});
    Add(0, IdOf(primary));
  }
  const Plan plan = PlanFor(5);
  ASSERT_EQ(plan.steps.size(), 2u);
  EXPECT_NE(plan.steps[0].other, plan.steps[1].other);
  ReportOf(7).out_of_memory = true;
  EXPECT_EQ(OnlyStepFor(5).other, IdOf(8));
}

TEST_F(PlannerTest, FailsOverAsManyShardsAsTheBalanceNeeds) {
  SetZones("aaabcb");
  const Plan plan = PlanFor(3);
  ASSERT_EQ(plan.steps.size(), 2u);
  EXPECT_EQ(std::pair(plan.steps[0].node, plan.steps[1].node), std::pair(IdOf(3), IdOf(4)));
}

TEST(NaturalOrder, ComparesNumbersByValue) {
  EXPECT_TRUE(NaturallyBefore("pod-9.nodes", "pod-10.nodes"));
  EXPECT_FALSE(NaturallyBefore("pod-10.nodes", "pod-9.nodes"));
  EXPECT_TRUE(NaturallyBefore("", "a"));
  EXPECT_FALSE(NaturallyBefore("a1", "a1"));
}

}  // namespace
}  // namespace tessera::cluster::shape
