#include "tests/cluster_parts/fixture.h"

namespace tessera::cluster {
namespace {

using MembershipPart = PartsTest;

TEST_F(MembershipPart, TheTableKeepsReplicasAndVotersInStep) {
  ListVoters("ae");
  AddPrimary('a', 0);
  AddPrimary('b', 1);
  AddReplica('c', 'b');
  view.nodes.Rename(Node('b'), IdOf('e'));
  EXPECT_EQ(Node('c').primary, IdOf('e'));
  EXPECT_TRUE(Votes(Node('e')));
  EXPECT_EQ(view.nodes.all().back(), &Node('e'));
  view.nodes.Remove(Node('e'));
  EXPECT_TRUE(Node('c').primary.empty());
  EXPECT_EQ(view.nodes.all().size(), 2);
}

TEST_F(MembershipPart, ANodeWithSlotsThatOthersKnewMayHaveBeenReplaced) {
  AddPrimary('a', 0);
  Joining fresh(view), known(view);
  known.set_known_before(true);
  EXPECT_TRUE(fresh.Start());
  EXPECT_FALSE(known.Start());
  EXPECT_TRUE(fresh.IsRecent());
  EXPECT_TRUE(known.active() && !known.IsRecent());
  Pass(kTimeout);
  EXPECT_TRUE(fresh.IsOverdue() && !fresh.IsRecent());
}

TEST_F(MembershipPart, TheKeyringKeepsTheOldSecretOverASoftResetAndARestart) {
  Keyring keyring, loaded;
  keyring.Draw(random, 100);
  keyring.AddHolder(IdOf('b'));
  const Secret old = keyring.secret();
  keyring.DrawAndKeepOld(random, 50);
  EXPECT_LT(old, keyring.secret());
  EXPECT_FALSE(keyring.IsHolder(IdOf('b')));
  EXPECT_FALSE(loaded.Parse(keyring.Text() + "holder " + IdOf('c').str() + "\n"));
  ASSERT_TRUE(loaded.Parse(keyring.Text()));
  EXPECT_EQ(loaded.SecretBeforeReset(), old);
}

TEST_F(MembershipPart, AResumedReplicaHasCaughtUpAtItsPrimarysOffset) {
  AddReplica('a', 'b');
  AddPrimary('b', 0);
  copy.OnNewPrimary(NodeView(), {});
  EXPECT_TRUE(Decides<decide::Ping>(copy.RequestPrimaryOffset()));
  copy.OnPrimaryOffset(view.now, 100);
  for (const ReplicationOffset offset : {99, 100}) {
    view.replication = {.offset = offset, .primary_link_up = true, .resumed = true};
    EXPECT_EQ(Decides<decide::Save>(copy.OnReplicationStatus()), offset == 100);
    EXPECT_EQ(copy.Current().caught_up(), offset == 100);
  }
}

}  // namespace
}  // namespace tessera::cluster
