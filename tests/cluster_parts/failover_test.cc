#include "tests/cluster_parts/fixture.h"

namespace tessera::cluster {
namespace {

// This node, a, is the replica of b.
class ReplicaPart : public PartsTest {
 protected:
  ReplicaPart() {
    AddReplica('a', 'b');
    AddPrimary('b', 0);
    AddPrimary('c', 1);
    AddPrimary('d', 2);
    view.replication = {.primary_link_up = true, .primary_last_io_ms = view.now};
  }
};

TEST_F(ReplicaPart, WinsWithAMajorityOfTheVotesOfItsEpoch) {
  EXPECT_TRUE(election.Advance().all().empty());
  Node('b').flags |= kFail;
  EXPECT_TRUE(Decides<decide::PongToSiblings>(election.Advance()));
  EXPECT_EQ(AllOf<decide::RequestVotes>(election.Advance()).at(0).epoch, 11);
  static_cast<void>(election.OnVote(Node('c'), 11));
  static_cast<void>(election.OnVote(Node('d'), 10));
  EXPECT_FALSE(Decides<decide::TakeOver>(election.Advance()));
  static_cast<void>(election.OnVote(Node('d'), 11));
  EXPECT_EQ(AllOf<decide::TakeOver>(election.Advance()).at(0).epoch, 11);
}

TEST_F(ReplicaPart, ItsOwnVoteEndsWithTheListOfVoters) {
  ListVoters("acd");
  Node('b').flags |= kFail;
  static_cast<void>(election.Advance());
  Pass(kTimeout);
  ASSERT_TRUE(Decides<decide::RequestVotes>(election.Advance()));
  static_cast<void>(election.OnVote(Node('c'), 11));
  view.nodes.SetVoters({.version = 4});
  EXPECT_FALSE(Decides<decide::TakeOver>(election.Advance()));
}

TEST_F(ReplicaPart, PassesOnTheFailureOfItsPrimaryOnlyWhileThatDoesNotRespond) {
  Node('b').flags |= kFail;
  static_cast<void>(election.Advance());
  EXPECT_EQ(AllOf<decide::RequestVotes>(election.Advance()).at(0).failed, nullptr);
  Node('b').ping_sent_ms = view.now;
  election.Cancel();
  static_cast<void>(election.Advance());
  EXPECT_EQ(AllOf<decide::RequestVotes>(election.Advance()).at(0).failed, &Node('b'));
}

TEST_F(ReplicaPart, StandsAfterASiblingWithMoreDataAndNotWithForeignData) {
  Node('b').flags |= kFail;
  AddReplica('e', 'b').copy.offset = 1;
  EXPECT_TRUE(Logs(election.Advance(), "rank #1"));
  EXPECT_GT(election.due_ms(), view.now + 1000);
  copy.OnNewShard();
  EXPECT_TRUE(Logs(election.Advance(), "came from another shard"));
}

TEST_F(ReplicaPart, AManualFailoverWaitsForTheFinalOffset) {
  ASSERT_FALSE(manual.CheckStart(FailoverMode::kPlain));
  EXPECT_TRUE(Decides<decide::RequestManualFailover>(manual.Start(FailoverMode::kPlain, false)));
  static_cast<void>(manual.OnHeader({.sender = IdOf('b'), .offset = 5, .paused = true}));
  for (const ReplicationOffset offset : {4, 5}) {
    view.replication.offset = offset;
    static_cast<void>(manual.CheckOffset());
    EXPECT_EQ(manual.MayRequestVotes(), offset == 5);
  }
  Pass(kManualFailoverTimeoutMs + 1);
  EXPECT_TRUE(Decides<decide::EndManualFailover>(manual.OnTick()));
}

TEST_F(ReplicaPart, ThePriorityDecidesOnlyBetweenEqualCopies) {
  Node('b').flags |= kFail;
  AddReplica('e', 'b').failover = FailoverOptions{.priority = 1};
  view.options.failover.priority = 2;
  EXPECT_TRUE(Logs(election.Advance(), "rank #1"));
  election.Cancel();
  view.replication.data_offset = 1;
  EXPECT_TRUE(Logs(election.Advance(), "rank #0"));
}

TEST_F(ReplicaPart, WithIfEmptyItStandsOnlyOnceItHasData) {
  view.options.no_failover_if_empty = true;
  EXPECT_FALSE(election.MayStand(Node('b')));
  view.replication.data_offset = 1;
  EXPECT_TRUE(election.MayStand(Node('b')));
}

TEST_F(ReplicaPart, AManualFailoverDoesNotOutlastThePauseOfItsPrimary) {
  view.options.failover.manual_timeout_ms = 60000;
  static_cast<void>(manual.Start(FailoverMode::kPlain, false));
  static_cast<void>(manual.OnHeader({.sender = IdOf('b'), .offset = 5, .paused = true}));
  Pass(kManualFailoverTimeoutMs + 1);
  EXPECT_TRUE(Decides<decide::EndManualFailover>(manual.OnTick()));
  Node('b').failover = view.options.failover;
  EXPECT_FALSE(Decides<decide::EndManualFailover>(manual.OnTick()));
}

TEST_F(ReplicaPart, MovesToAnOrphanIfItsPrimaryHasAnotherReplica) {
  ReplicaMigration migration(view, in_sync);
  Node('c').flags |= kMigrateTo;
  static_cast<void>(migration.OnTick());
  Pass(5001);
  EXPECT_FALSE(Decides<decide::Follow>(migration.OnTick()));
  AddReplica('e', 'b');
  EXPECT_EQ(AllOf<decide::Follow>(migration.OnTick()).at(0).primary, &Node('c'));
}

// This node, a, is a primary. The replicas c and d follow `primary`.
class PrimaryPart : public PartsTest {
 protected:
  void AddNodes(char primary) {
    AddPrimary('a', 0);
    AddPrimary('b', 1);
    AddPrimary('e', 2);
    AddReplica('c', primary);
    AddReplica('d', primary);
  }
  Decisions Request(char candidate) { return voter.OnRequest(Node(candidate), {.current_epoch = view.current_epoch}); }
};

TEST_F(PrimaryPart, VotesOncePerEpochAndSavesThatFirst) {
  AddNodes('b');
  EXPECT_TRUE(Logs(Request('c'), "its primary is not failing"));
  Node('b').flags |= kFail;
  const Decisions vote = Request('c');
  EXPECT_EQ(AllOf<decide::Save>(vote).at(0), decide::Save::kDurably);
  EXPECT_TRUE(Decides<decide::GiveVote>(vote));
  EXPECT_TRUE(Logs(Request('d'), "voted in that epoch already"));
  ++view.current_epoch;
  EXPECT_TRUE(Logs(Request('d'), "a replica of the same primary got a vote"));
}

TEST_F(PrimaryPart, LeavesTheVoteToThePrimaryThatItReplaced) {
  AddNodes('b');
  Node('b').flags |= kFail;
  voter.OnPromoted(Add('f', kPrimary));
  EXPECT_FALSE(Decides<decide::GiveVote>(Request('c')));
  static_cast<void>(voter.OnHeader({.sender = IdOf('f'), .current_epoch = view.current_epoch++}));
  EXPECT_TRUE(Decides<decide::GiveVote>(Request('c')));
}

TEST_F(PrimaryPart, AHandOverKeepsWritesPausedBetweenTwoReplicas) {
  AddNodes('a');
  HandOver hand_over(view, in_sync, voter, manual);
  const Decisions first = hand_over.Start(hand_over.Candidates({{IdOf('c'), 9}, {IdOf('d'), 8}}), 10'000);
  EXPECT_EQ(AllOf<decide::RequestManualFailover>(first).at(0).to, &Node('c'));
  EXPECT_TRUE(Decides<PauseWrites>(manual.PauseFor(Node('c'))));
  Node('c').outbound_connected = false;
  const Decisions second = hand_over.Advance();
  EXPECT_EQ(AllOf<decide::RequestManualFailover>(second).at(0).to, &Node('d'));
  EXPECT_FALSE(Decides<ResumeWrites>(second));
  Pass(2000);
  EXPECT_TRUE(Decides<ResumeWrites>(hand_over.Advance()));
  EXPECT_EQ(hand_over.state(), HandOverState::kFailed);
}

}  // namespace
}  // namespace tessera::cluster
