#include "tests/cluster_parts/fixture.h"

namespace tessera::cluster {
namespace {

// The members a, b and c have found each other and agreed on the voters. None is the primary yet.
class GroupPart : public PartsTest {
 protected:
  GroupPart() {
    view.current_epoch = 0;
    view.options.group = {.name = "group", .members = {"a", "b", "c"}};
    static_cast<void>(group.OnOptionsChanged());
    for (const char name : {'a', 'b', 'c'}) {
      Add(name, kPrimary).member = group.OwnReport();
      static_cast<void>(group.OnProbeAnswered(std::string(1, name), IdOf(name), {}));
    }
    ListVoters("abc");
  }

  Group group{view, electorate, in_sync};
};

TEST_F(GroupPart, OnlyTheMemberWithKeysFoundsTheGroup) {
  Node('b').member.keys = Keys::kOwn;
  EXPECT_FALSE(Decides<decide::FoundGroup>(group.TakeRole()));
  EXPECT_EQ(group.waiting_for(), "member b is about to become the primary");
  std::swap(Node('a').member, Node('b').member);
  EXPECT_TRUE(Decides<decide::FoundGroup>(group.TakeRole()));
  EXPECT_EQ(group.waiting_for(), "");
}

TEST_F(GroupPart, IsNotFoundedByAMemberThatHasJustBegunToLoad) {
  Node('a').member.keys = Keys::kOwn;
  view.replication.dataset = Dataset::kLoading;
  EXPECT_FALSE(Decides<decide::FoundGroup>(group.TakeRole()));
  EXPECT_EQ(group.waiting_for(), "member a is loading its data");
}

TEST_F(GroupPart, IsNotFoundedWhileAMemberIsMissingOrTwoHaveKeys) {
  Node('c').outbound_connected = false;
  EXPECT_FALSE(Decides<decide::FoundGroup>(group.TakeRole()));
  EXPECT_EQ(group.waiting_for(), "member c does not answer");
  Node('c').outbound_connected = true;
  Node('a').member.keys = Node('c').member.keys = Keys::kOwn;
  EXPECT_FALSE(Decides<decide::FoundGroup>(group.TakeRole()));
  EXPECT_TRUE(group.waiting_for().starts_with("several members hold keys"));
}

TEST_F(GroupPart, FollowsThePrimaryUnlessThatWouldDeleteItsOwnKeys) {
  Assign(0, Node('b'));
  EXPECT_EQ(AllOf<decide::Follow>(group.TakeRole()).at(0).primary, &Node('b'));
  view.replication.keys = Keys::kOwn;
  EXPECT_FALSE(Decides<decide::Follow>(group.TakeRole()));
}

TEST_F(GroupPart, ANewNodeUnderAnOldNameReplacesThatVoter) {
  Node('c').outbound_connected = false;
  const Decisions decisions = group.OnProbeAnswered("c", IdOf('d'), {.ip = "10.0.0.4", .bus_port = 1});
  EXPECT_EQ(AllOf<decide::MarkVolumeLost>(decisions).at(0).node, &Node('c'));
  EXPECT_EQ(AllOf<decide::Meet>(decisions).at(0).address.ip, "10.0.0.4");
  Add('d', kPrimary);
  EXPECT_EQ(group.WantedVoters().value().voters.next, VoterList({IdOf('a'), IdOf('b'), IdOf('d')}));
}

TEST_F(GroupPart, ThePrimaryAsksItsMostAdvancedReplica) {
  Assign(0, Node('a'));
  EXPECT_EQ(group.CheckFailover({}, false).text(), "NOGOODSLAVE No suitable replica to promote");
  Node('b').primary = Node('c').primary = IdOf('a');
  Node('c').offset = 7;
  ASSERT_FALSE(group.CheckFailover({}, false));
  EXPECT_EQ(AllOf<decide::RequestManualFailover>(group.RequestFailover({})).at(0).to, &Node('c'));
  EXPECT_EQ(group.CheckFailover({}, false).text(), "INPROG Failover already in progress");
}

}  // namespace
}  // namespace tessera::cluster
