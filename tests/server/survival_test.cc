// What the status says about the loss of a zone or host.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "server/status/html.h"
#include "server/status/overview.h"

namespace tessera::status {
namespace {

// Node N is called nN:1, and has a host of its own.
class SurvivalTest : public testing::Test {
 protected:
  // One word for each shard, and one letter for the zone of each node, the primary first.
  void Build(std::string_view layout) {
    survey_ = {.kind = Survey::Kind::kCluster};
    const int shards = static_cast<int>(std::ranges::count(layout, ' ')) + 1;
    int shard = 0;
    std::string primary_id;
    for (const char zone : layout) {
      if (zone == ' ') {
        primary_id.clear();
        ++shard;
        continue;
      }
      const size_t index = survey_.members.size();
      Member member = {.id = fmt::format("{:040}", index), .address = {fmt::format("n{}", index), 1}};
      member.report = {.zone = std::string(1, zone), .host = fmt::format("h{}", index)};
      member.report.voting = {.option = "auto", .lists = {{}}};
      member.report.uniform_options = {"cluster-voters=primaries"};
      if (primary_id.empty()) {
        primary_id = member.id;
        member.slots = {{shard * 16384 / shards, (shard + 1) * 16384 / shards - 1}};
      } else {
        member.role = Member::Role::kReplica;
        member.primary_id = primary_id;
        member.report.is_replica = member.report.link_is_up = true;
      }
      survey_.members.push_back(member);
    }
  }

  Member& Node(size_t index) { return survey_.members.at(index); }

  // Each list has 1 or 0 for each node.
  void ListVoters(const std::vector<std::string>& lists) {
    for (size_t i = 0; i < survey_.members.size(); ++i) {
      Node(i).report.voting = {.option = "auto", .version = 2};
      for (const std::string& list : lists)
        Node(i).report.voting->lists.push_back({std::ranges::count(list, '1'), list.at(i) == '1'});
    }
  }

  void SetHosts(std::string_view hosts) {
    for (size_t i = 0; i < hosts.size(); ++i) Node(i).report = WithoutZone(Node(i).report, hosts.substr(i, 1));
  }

  static NodeReport WithoutZone(NodeReport report, std::string_view host) {
    report.zone.clear();
    report.host = host;
    return report;
  }

  void DeclareShape() {
    survey_.plan = {.state = "done", .shards = 4, .replicas_per_shard = 1};
    for (Member& member : survey_.members) member.report.has_shape = true;
  }

  void RequireReplicas(cluster::WriteMinimum minimum) {
    for (Member& member : survey_.members) member.report.rules.minimum = minimum;
  }

  void AddSpares(std::string_view zones) {
    for (const char zone : zones) {
      Member spare = Node(0);
      spare.id = fmt::format("{:040}", survey_.members.size());
      spare.address.host = spare.report.host = fmt::format("n{}", survey_.members.size());
      spare.report.zone = zone;
      spare.slots.clear();
      survey_.plan->roles[spare.id] = "spare";
      survey_.members.push_back(spare);
    }
  }

  static FailoverRules RulesIn(const char* info) {
    protocol::Reply replies[1];
    replies[0].text = info;
    return ParseReport(replies).rules;
  }

  static void MakeValkey(Member& member) {
    member.report.host.clear();
    member.report.voting.reset();
    member.report.uniform_options.clear();
  }

  void Expect(std::string_view verdict, std::initializer_list<std::string_view> parts) const {
    const Overview overview = Assess(survey_);
    const std::string text = RenderText(overview);
    EXPECT_EQ(overview.verdict, verdict) << text;
    for (const std::string_view part : parts) EXPECT_NE(text.find(part), text.npos) << part << "\n" << text;
  }

  Survey survey_;
};

constexpr std::string_view kFourShards = "ab bc ca ac";

TEST_F(SurvivalTest, ThreeShardsInThreeZonesSurvive) {
  Build("ab bc ca");
  Expect("Healthy",
         {"Zones   Survives the loss of any one of 3 zones\nHosts   Survives the loss of any one of 6 hosts\n"});
}

TEST_F(SurvivalTest, FourPrimariesInThreeZonesDoNot) {
  Build(kFourShards);
  Expect("1 warning", {"Warning: The loss of zone a would leave 2 of 4 voters, which is no majority",
                       "Does not survive the loss of zone a (the majority)\n"
                       "        Remedy: Set cluster-voters all on every node\nHosts   Survives"});
  ListVoters({"11111111"});
  Expect("Healthy", {"any one of 3 zones"});
}

TEST_F(SurvivalTest, AllVotersAreAdvisedOnlyIfTheyHelp) {
  Build("ab ba ca ac");
  Expect("1 warning", {"Remedy: Grow to 5 shards"});
  Build(kFourShards);
  MakeValkey(Node(1));
  Expect("1 warning", {"Remedy: Grow to 5 shards"});
  Build("ab ba ca ac");
  ListVoters({"11111111"});
  Expect("1 warning", {"4 of 8 voters", "Remedy: Move nodes out of zone a"});
}

TEST_F(SurvivalTest, AFailoverIsAdvisedOnlyIfItHelps) {
  Build("ab ac bc");
  Expect("1 warning", {"Remedy: Run CLUSTER FAILOVER on n3:1, or set cluster-voters all on every node\n"});
  Build("ab ab cb");
  Expect("1 warning", {"Remedy: Run CLUSTER FAILOVER on n1:1\n"});
  Build("ab ab bc");
  Expect("1 warning", {"Remedy: Move primaries out of zone a"});
}

TEST_F(SurvivalTest, AShapeNeedsTheDefaultVoters) {
  Build(kFourShards);
  DeclareShape();
  Expect("1 warning", {"spreads its voters by itself"});
  Node(2).report.voting->option = "primaries";
  Expect("1 warning", {"Remedy: Set cluster-voters to its default, auto, on n2:1\n"});
}

TEST_F(SurvivalTest, BothListsCountDuringAChange) {
  Build(kFourShards);
  ListVoters({"11101010"});
  Expect("Healthy", {"any one of 3 zones"});
  for (const auto& lists : {std::vector<std::string>{"00000000", "11101010"}, {"11101010", "00000000"}}) {
    ListVoters(lists);
    Expect("1 warning", {"zone a (the majority)", "The voters are changing"});
  }
}

TEST_F(SurvivalTest, ANodeThatIsDownDoesNotSurvive) {
  Build(kFourShards);
  ListVoters({"11111111"});
  Node(1).health = Member::Health::kFailed;
  Expect("3 warnings", {"zone a (the majority and shard 1) or zone c (the majority)", "4 of 8 voters",
                        "Bring back the voters that are down", "Bring back n1:1"});
  Node(0).health = Member::Health::kFailed;
  EXPECT_TRUE(Assess(survey_).outlooks.empty());
}

TEST_F(SurvivalTest, AReplicaThatCannotTakeOverIsNoCopy) {
  Build("aab bc ca");
  Expect("Healthy", {"any one of 3 zones"});
  Node(2).report.is_outside_in_sync_set = true;
  Node(2).report.rules.would_stand = false;
  Expect("1 warning", {"The loss of zone a would leave shard 1 without a node that can take over", "Get n2:1 into"});
  Node(2).report.link_is_up = false;
  Expect("2 warnings", {"zone a (shard 1)", "Wait until n2:1 is in sync"});
  Build("aab bc ca");
  Node(2).is_electable = false;
  Expect("1 warning", {"zone a (shard 1)", "cluster-replica-no-failover no on n2:1"});
}

TEST_F(SurvivalTest, OtherWarningsAreNotRepeated) {
  Build("aa bc c");
  Expect("2 warnings", {"zone a (shard 1) or zone c (shard 3)\n"
                        "        Remedy: Give shard 1 a replica outside zone a. Then check 1 more shard\n",
                        "host h4 (shard 3)\n\n"});
}

TEST_F(SurvivalTest, OneHostAndTwoZonesAreNoWarnings) {
  Build("ab ba ab");
  Expect("Healthy", {"zone a (the majority)", "Use a third zone"});
  SetHosts("xxxxxx");
  Expect("Healthy", {"\n\nHosts   All running nodes share one host, whose loss would stop them all\n\n"});
}

TEST_F(SurvivalTest, BothCopiesOnOneHostAreAWarning) {
  Build("aa aa aa");
  SetHosts("xxyzzy");
  Expect("1 warning", {"The loss of host x would leave shard 1 without", "Give shard 1 a replica outside host x"});
  Node(0).report.host = Node(1).report.host = "0e5e4b3c-1d2f-4a6b-8c7d-9e0f1a2b3c4d";
  Expect("1 warning", {"the host of n0:1 (shard 1)"});
}

TEST_F(SurvivalTest, OtherServersAreJudgedByTheirAddresses) {
  Build("ab bc ca");
  MakeValkey(Node(1));
  Expect("Healthy", {"any one of 3 zones", "any one of 6 hosts. For 1 node, the address counts as the host"});
  Node(1).address.host = "n0";
  Expect("1 warning", {"host h0 (shard 1)"});
}

TEST_F(SurvivalTest, NothingIsClaimedWithoutEvidence) {
  Build("ab bc ca");
  Node(1).report.zone.clear();
  Expect("Healthy", {"Zones   Unknown: the zone of 1 node is missing"});
  EXPECT_EQ(Assess(survey_).outlooks.at(0).survives, std::nullopt);
  Node(1).report = {.failure = "timeout"};
  Expect("1 warning", {"Hosts   Unknown: the report of 1 node is missing"});
  Build(kFourShards);
  ListVoters({"11101010"});
  Node(1).report.voting->version = 1;
  Expect("Healthy", {"Zones   Unknown: the voting state of 1 node is missing"});
}

TEST_F(SurvivalTest, AWitnessVotesButHasNoData) {
  Build("abc");
  survey_.kind = Survey::Kind::kGroup;
  Node(0).slots.clear();
  Node(2).role = Member::Role::kWitness;
  ListVoters({"111"});
  Expect("Healthy", {"any one of 3 zones"});
  SetHosts("xxy");
  Expect("1 warning", {"host x (the majority and the data)", "Use a third host", "Give the group a replica"});
}

TEST_F(SurvivalTest, AShapeNeedsSparesToKeepItsMinimumOfReplicas) {
  for (const cluster::WriteMinimum minimum : {cluster::WriteMinimum{.in_sync = 1}, {.replicas = 1}}) {
    Build("ab bc ca");
    DeclareShape();
    RequireReplicas(minimum);
    Expect("1 warning",
           {"Warning: The loss of zone a would leave shards 1, 3 with too few replicas to accept writes",
            "Does not survive the loss of zone a (writes to shards 1, 3), zone b (writes to shards 1, 2) or",
            "Remedy: Add 3 spares: 1 in zone a, 1 in zone b and 1 in zone c\nHosts   Does not survive"});
    AddSpares("aa");
    Expect("1 warning", {"loss of zone a (writes to some of shards 1, 3)\n", "Remedy: Add 2 spares in zone b\n"});
    AddSpares("bb");
    Expect("Healthy", {"any one of 3 zones. Some writes are refused until a spare has synchronised"});
  }
}

TEST_F(SurvivalTest, OnlyASpareThatThePlanWouldUseCounts) {
  Build("ab bc ca");
  DeclareShape();
  RequireReplicas({.in_sync = 1});
  SetHosts("uvwxyz");
  Expect("1 warning", {"host u (writes to shard 1)", "Remedy: Add 1 spare on a new host\n"});
  AddSpares("a");
  Node(6).report.zone.clear();
  Expect("Healthy", {"any one of 7 hosts"});
  Node(6).report.rules.sync_eligible = false;
  Expect("1 warning", {"Add 1 spare"});
  Node(6).report.rules.sync_eligible = true;
  survey_.plan->state = "paused";
  EXPECT_EQ(Assess(survey_).outlooks.at(0).remedies, std::vector<std::string>{"See the plan, which is not done"});
  survey_.plan->state = "done";
  survey_.plan->roles[Node(6).id] = "drained";
  Expect("1 warning", {"Add 1 spare"});
}

TEST_F(SurvivalTest, NoSpareIsAdvisedForAPlaceThatTakesTheMajority) {
  Build("ab ab ab");
  DeclareShape();
  RequireReplicas({.in_sync = 1});
  Expect("Healthy", {"zone a (the majority) or zone b (writes to shards 1, 2, 3)", "Use a third zone",
                     "Remedy: Add 3 spares in zone a\n"});
}

TEST_F(SurvivalTest, WithoutAShapeTheShardsNeedMoreReplicas) {
  Build("ab bc ca");
  RequireReplicas({.replicas = 1});
  Expect("1 warning", {"Remedy: Give shard 1 another replica in zone c. Then check 2 more shards\n"});
  Build("abc bca cab");
  RequireReplicas({.in_sync = 1});
  Expect("Healthy", {"any one of 3 zones\n"});
  Node(2).report.rules.sync_eligible = false;
  Node(2).report.rules.would_stand = false;
  Expect("1 warning", {"zone a (writes to shard 1) or zone b (writes to shard 1)\n", "another replica in zone c\n"});
  Node(2).report.rules = Node(1).report.rules;
  RequireReplicas({.replicas = 2});
  Expect("1 warning", {"Remedy: Give shard 1 another 2 replicas: 1 in zone a and 1 in zone b. Then check 2 more"});
}

TEST_F(SurvivalTest, AReplicaThatIsDownComesBeforeANewOne) {
  Build("abc bca cab");
  RequireReplicas({.in_sync = 1});
  Node(2).health = Member::Health::kFailed;
  Expect("2 warnings", {"zone a (writes to shard 1) or zone b (writes to shard 1)", "Remedy: Bring back n2:1\n"});
}

TEST_F(SurvivalTest, ANewReplicaMustNotShareTheOnlyKnownPlace) {
  Build("ab");
  RequireReplicas({.replicas = 1});
  Node(0).report.zone.clear();
  EXPECT_EQ(Assess(survey_).outlooks.at(0).remedies.back(), "Give shard 1 another replica in another zone");
  SetHosts("xy");
  EXPECT_EQ(Assess(survey_).outlooks.at(0).remedies.back(), "Give shard 1 another replica on a new host");
}

TEST_F(SurvivalTest, TheRemedyForAShardOfAShapeGoesThroughThePlan) {
  const auto remedy = [this] { return Assess(survey_).outlooks.at(0).remedies.back(); };
  Build("aa bc cb");
  DeclareShape();
  EXPECT_EQ(remedy(), "Add a node outside zone a, and then drain n1:1");
  survey_.plan->state = "working";
  EXPECT_EQ(remedy(), "See the plan, which is not done");
  Build("a b c");
  DeclareShape();
  survey_.plan->replicas_per_shard = 0;
  EXPECT_EQ(remedy(), "Raise cluster-replicas-per-shard, and add nodes. Then check 2 more shards");
}

TEST_F(SurvivalTest, TheRemedyForTheMajorityAllowsForMissingNodesAndZones) {
  const auto remedy = [this] { return Assess(survey_).outlooks.at(0).remedies.front(); };
  Build("abc ab ba");
  Node(2).health = Member::Health::kFailed;
  EXPECT_EQ(remedy(), "Bring back the nodes that are down");
  Build("abc ab ba");
  Node(2).report.zone.clear();
  EXPECT_EQ(remedy(), "Place the voters so that no zone has half of them");
}

TEST_F(SurvivalTest, TheMinimumOfTheSuccessorCounts) {
  Build("ab bc ca");
  Node(1).report.rules.minimum = {.replicas = 1};
  Expect("1 warning", {"loss of zone a (writes to shard 1)\n"});
}

TEST_F(SurvivalTest, AReplicaMayMigrateToAShardThatHasNone) {
  Build("ab bcde cde");
  RequireReplicas({.replicas = 1});
  Expect("Healthy", {"Zones   Unknown: after the loss of zone a, some writes are refused unless a replica moves"});
}

TEST_F(SurvivalTest, AGroupNeedsDataOnItsWitnessOrALowerMinimum) {
  Build("abc");
  survey_.kind = Survey::Kind::kGroup;
  Node(0).slots.clear();
  ListVoters({"111"});
  RequireReplicas({.in_sync = 1});
  Expect("Healthy", {"any one of 3 zones"});
  RequireReplicas({.replicas = 2, .in_sync = 2});
  Expect("1 warning", {"zone a (writes)", "Remedy: Set min-sync-replicas 1 and min-replicas-to-write 1 on every node"});
  RequireReplicas({.in_sync = 1});
  Node(2).role = Member::Role::kWitness;
  Expect("1 warning", {"leave the group with too few", "Remedy: Restart n2:1 with failover-witness no\n"});
}

TEST_F(SurvivalTest, AReplicasOwnVerdictDecidesWhetherItTakesOver) {
  Build("ab bc ca");
  Node(1).report.rules = RulesIn("failover_rules:would_stand=0,sync_eligible=1,min_replicas=0,min_in_sync=0\r\n");
  Expect("1 warning", {"zone a (shard 1)", "Wait until n1:1 is in sync, or see its log"});
}

TEST_F(SurvivalTest, OtherServersReportAPartOfTheirMinimum) {
  Build("abc bca cab");
  Node(0).report.rules = RulesIn("min_slaves_good_slaves:2\r\n");
  Expect("Healthy", {"Zones   Unknown: the min-replicas-to-write of 1 node is missing"});
  Build("ab bc ca");
  Node(0).report.rules = RulesIn("min_slaves_good_slaves:1\r\n");
  Expect("1 warning", {"zone b (writes to shard 1)"});
}

TEST_F(SurvivalTest, AThousandNodesNeedFewLines) {
  std::string layout = "a";
  for (int i = 1; i < 1000; ++i) layout += i % 2 == 0 ? " a" : i % 4 == 1 ? " b" : " c";
  Build(layout);
  Expect("1,001 warnings", {"\n\nWarning: The loss of zone a would leave 500 of 1,000 voters",
                            "zone a (the majority and 500 shards), zone b (250 shards) or zone c (250 shards)\n",
                            "Remedy: Move primaries out of zone a", " or 997 more\n"});
}

TEST_F(SurvivalTest, NamesStayText) {
  Build("aa bc cb");
  Node(0).report.zone = Node(1).report.zone = "<i>{}";
  const std::string page = RenderHtml(survey_, Assess(survey_), {});
  EXPECT_NE(page.find("replica outside zone &#60;i&#62;{}"), page.npos);
  EXPECT_EQ(page.find("<i>"), page.npos);
}

}  // namespace
}  // namespace tessera::status
