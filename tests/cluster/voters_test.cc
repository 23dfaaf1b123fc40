#include "cluster/voting/agreement.h"

#include <gtest/gtest.h>

#include "cluster/membership/quorum.h"
#include "cluster/voting/lease_grants.h"

namespace tessera::cluster {
namespace {

NodeId Voter(char digit) { return NodeId(std::string(NodeId::kLength, digit)); }

TEST(Voters, AChangeNeedsAMajorityOfBothLists) {
  const Voters voters = {7, {Voter('1'), Voter('2'), Voter('3')}, VoterList{Voter('3'), Voter('4'), Voter('5')}};
  std::vector<NodeView> storage(4);  // the fifth voter is unknown
  std::vector<NodeView*> nodes;
  for (NodeView& node : storage) {
    nodes.push_back(&node);
    node.id = Voter(static_cast<char>('0' + nodes.size()));
    node.answered_ms = 50 - 10 * static_cast<Millis>(nodes.size());
    MarkVoter(node, voters);
  }
  const Quorum quorum(nodes, voters);
  const auto reached = [&](std::string_view digits) {
    return quorum.Count([&](const NodeView& node) { return digits.find(node.id.view()[0]) != digits.npos; }).reached();
  };
  EXPECT_FALSE(reached("123"));
  EXPECT_FALSE(reached("34"));
  EXPECT_TRUE(reached("134"));
  EXPECT_EQ(quorum.MajorityValue([](const NodeView& node) { return node.answered_ms; }), 10);
}

TEST(Voters, TextIsParsedStrictly) {
  const Voters voters = {7, {Voter('1'), Voter('2')}, VoterList(), 99};
  EXPECT_EQ(Voters::Parse(voters.Text()), voters);
  const std::string twice = Voter('1').str() + "," + Voter('1').str();
  for (const std::string& text : {std::string(), std::string("1:0"), std::string("x:0:"), std::string("1:0:abc"),
                                  std::string("1:0:>>"), "1:0:" + twice})
    EXPECT_FALSE(Voters::Parse(text)) << text;
}

TEST(Agreement, ALaterBallotKeepsAValueThatMayBeDecided) {
  const Voters first = {1, {Voter('1')}, std::nullopt}, second = {1, {Voter('3')}, std::nullopt};
  Agreement a, b, c;
  a.Prepare(Voter('1'));
  b.OnPeerState(Voter('1'), a.state());
  a.OnPeerState(Voter('2'), b.state());
  ASSERT_TRUE(a.Supports(Voter('2')));
  a.Propose(first);
  EXPECT_FALSE(a.Supports(Voter('2')));
  b.OnPeerState(Voter('1'), a.state());

  b = Agreement(*AgreementState::Parse(b.state().Text()));  // a restart
  c.Prepare(Voter('3'));
  b.OnPeerState(Voter('3'), c.state());
  c.OnPeerState(Voter('2'), b.state());
  c.Propose(second);
  EXPECT_EQ(c.state().proposal, first);
  EXPECT_FALSE(b.OnPeerState(Voter('1'), a.state()));
}

TEST(LeaseGrants, OneHolderAtATimeEvenAcrossARestart) {
  const NodeId shard = Voter('a'), old = Voter('1'), successor = Voter('2');
  LeaseGrants grants;
  EXPECT_TRUE(grants.Grant(100, shard, old, 5, 1000));
  EXPECT_FALSE(grants.IsFreeFor(1100, shard, successor));
  EXPECT_TRUE(grants.IsFreeFor(1101, shard, successor));
  EXPECT_TRUE(grants.IsFreeFor(100, Voter('b'), successor));

  LeaseGrants restarted;
  ASSERT_TRUE(restarted.Parse(7, grants.Text()));
  EXPECT_FALSE(restarted.Release(old, 4));
  EXPECT_FALSE(restarted.IsFreeFor(1007, shard, successor));
  EXPECT_TRUE(restarted.Release(old, 5));
  EXPECT_TRUE(restarted.IsFreeFor(8, shard, successor));
}

}  // namespace
}  // namespace tessera::cluster
