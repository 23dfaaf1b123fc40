#include "tests/cluster/bench.h"

namespace tessera::cluster {
namespace {

// d is our node: a replica of a, which just failed.
struct ReplicaOfFailed : Bench {
  explicit ReplicaOfFailed(Options options = DefaultOptions()) : Bench(SixNodes('d'), options) {
    Heard();
    Settle();
    dead.insert('a');
    Heard();
    started = DeclareFailed('a', 'b');
  }
  void Heard(ReplicationOffset offset = 100) {
    core->Handle(now, ReplicationStatus{.offset = offset, .primary_link_up = true, .primary_last_io_ms = now});
  }
  // Until the votes are asked for.
  Effects RunUntilRequest(Millis limit = 5000) {
    for (Millis end = now + limit; now < end;) {
      now += 50;
      Effects effects = Tick();
      if (!SentOf(effects, MessageType::kFailoverAuthRequest).empty()) return effects;
    }
    return {};
  }
  Effects Vote(char voter) { return Deliver(From(voter, MessageType::kFailoverAuthAck)); }
  Effects started;
};

TEST(Election, AsksForVotesAfterADelayOfHalfASecondToASecond) {
  ReplicaOfFailed b;
  Millis failed_at = b.now;
  Effects effects = b.RunUntilRequest();
  EXPECT_GE(b.now - failed_at, 500);
  EXPECT_LE(b.now - failed_at, 1050);
  auto requests = b.SentOf(effects, MessageType::kFailoverAuthRequest);
  ASSERT_FALSE(requests.empty());
  EXPECT_EQ(requests[0].message.header.current_epoch, 11u);
  EXPECT_EQ(requests[0].message.header.slots, Slots(0, 5460));
  EXPECT_FALSE(requests[0].message.header.force_ack);
}

TEST(Election, TellsItsOffsetToSiblingsWhenItStands) {
  Bench b({{'d', "slave", 'a', 1},
           {'a', "master", '-', 1, "0-100"},
           {'b', "master", '-', 2, "101-200"},
           {'c', "master", '-', 3, "201-16383"},
           {'7', "slave", 'a', 1}});
  b.Settle();
  b.core->Handle(b.now, ReplicationStatus{.offset = 77, .primary_link_up = true, .primary_last_io_ms = b.now});
  b.dead.insert('a');
  auto pongs = b.SentOf(b.DeclareFailed('a', 'b'), MessageType::kPong);
  ASSERT_EQ(pongs.size(), 1u);
  EXPECT_EQ(pongs[0].to, '7');
  EXPECT_EQ(pongs[0].message.header.offset, 77);
}

TEST(Election, SavesTheEpochDurablyBeforeTheRequestLeaves) {
  ReplicaOfFailed b;
  Effects effects = b.RunUntilRequest();
  int save = Position<SaveState>(effects);
  ASSERT_GE(save, 0);
  EXPECT_TRUE(std::get<SaveState>(effects[static_cast<size_t>(save)]).must_sync);
  EXPECT_LT(save, Position<Send>(effects));
}

TEST(Election, WinsWithAMajorityAndTakesAllSlots) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  EXPECT_FALSE(Has<BecomePrimary>(b.Vote('b')));
  Effects won = b.Vote('c');
  EXPECT_TRUE(Has<BecomePrimary>(won));
  EXPECT_TRUE(b.core->me().is(kPrimary));
  EXPECT_EQ(b.core->me().slots, Slots(0, 5460));
  EXPECT_EQ(b.core->me().config_epoch, 11u);
  EXPECT_EQ(Position<StopFollowing>(won), 0) << "a disk that fails now must not cost the data while it is waited for";
  EXPECT_EQ(Position<SaveState>(won), 1);
  EXPECT_GT(Position<BecomePrimary>(won), 1);
  std::string told;
  for (const auto& pong : b.SentOf(won, MessageType::kPong)) {
    EXPECT_EQ(pong.message.header.config_epoch, 11u);
    if (pong.to != 'a') told += pong.to;  // the link to the dead one is not given up yet
  }
  EXPECT_EQ(told, "bcef");
}

// Where gossip tells that the others live, hardly anybody is pinged. Whoever wins must know all the same that a
// majority hears it.
TEST(Election, ServesAtOnceAfterALongPeace) {
  Options options = Bench::DefaultOptions();
  options.node_timeout_ms = 15000;
  Bench b(SixNodes('d'), options);
  for (int second = 0; second < 60; ++second) {
    Message m = b.From('e');
    for (char name : {'a', 'b', 'c'}) std::get<GossipBody>(m.body).entries.push_back(b.About(name, kPrimary));
    b.Deliver(m);
    b.Run(1000);
  }
  b.dead.insert('a');
  b.core->Handle(b.now, ReplicationStatus{.offset = 1, .primary_link_up = true, .primary_last_io_ms = b.now});
  b.DeclareFailed('a', 'b');
  b.Run(1100);
  b.Deliver(b.From('b', MessageType::kFailoverAuthAck));
  b.Deliver(b.From('c', MessageType::kFailoverAuthAck));
  EXPECT_TRUE(b.core->me().is(kPrimary));
  EXPECT_TRUE(b.core->ok());
}

TEST(Election, CountsAVoterOnce) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  b.Vote('b');
  EXPECT_FALSE(Has<BecomePrimary>(b.Vote('b')));
  EXPECT_TRUE(b.core->me().is(kReplica));
}

TEST(Election, DoesNotCountReplicasOrOldEpochs) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  b.Vote('e');
  b.Vote('f');
  Message old = b.From('b', MessageType::kFailoverAuthAck);
  old.header.current_epoch = 10;
  b.Deliver(old);
  b.Vote('c');
  EXPECT_TRUE(b.core->me().is(kReplica));
}

// As the primary it becomes it could vote for another candidate of that epoch, in which its shard has voted for it
// already.
TEST(Election, GivesNoVoteInTheEpochItStandsIn) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  EXPECT_NE(b.core->StateText().find("vars currentEpoch 11 lastVoteEpoch 11"), std::string::npos);
}

TEST(Election, AsksAgainInAFreshEpochAfterFourNodeTimeouts) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  Millis first = b.now;
  for (int i = 0; i < 200 && b.core->current_epoch() == 11; ++i) {
    b.now += 50;
    b.Heard();
    b.Tick();
  }
  EXPECT_EQ(b.core->current_epoch(), 12u);
  EXPECT_GT(b.now - first, 4000);
  EXPECT_LT(b.now - first, 4000 + 1100 + 100);
}

TEST(Election, WaitsASecondPerSiblingWithMoreData) {
  Bench b({{'d', "slave", 'a', 1},
           {'a', "master", '-', 1, "0-100"},
           {'b', "master", '-', 2, "101-200"},
           {'c', "master", '-', 3, "201-16383"},
           {'7', "slave", 'a', 1}});
  b.offsets['7'] = 500;
  b.Settle();
  b.core->Handle(b.now, ReplicationStatus{.offset = 77, .primary_link_up = true, .primary_last_io_ms = b.now});
  b.dead.insert('a');
  b.DeclareFailed('a', 'b');
  Millis from = b.now;
  while (b.core->current_epoch() == 10 && b.now < from + 5000) {
    b.now += 50;
    b.Tick();
  }
  EXPECT_GE(b.now - from, 1500);
  EXPECT_LE(b.now - from, 2100);
}

TEST(Election, DelaysWhenASiblingTurnsOutToHaveMoreData) {
  Bench b({{'d', "slave", 'a', 1},
           {'a', "master", '-', 1, "0-100"},
           {'b', "master", '-', 2, "101-200"},
           {'c', "master", '-', 3, "201-16383"},
           {'7', "slave", 'a', 1}});
  b.Settle();
  b.core->Handle(b.now, ReplicationStatus{.offset = 77, .primary_link_up = true, .primary_last_io_ms = b.now});
  b.dead.insert('a');
  b.DeclareFailed('a', 'b');
  b.offsets['7'] = 500;
  EXPECT_TRUE(Noted(b.Deliver(b.From('7', MessageType::kPong)), "Rank is now #1"));
}

// The same with voters who give their votes again: nobody waits half a second.
struct AmongTessera : Bench {
  AmongTessera()
      : Bench({{'d', "slave", 'a', 1},
               {'a', "master", '-', 1, "0-100"},
               {'b', "master", '-', 2, "101-200"},
               {'c', "master", '-', 3, "201-16383"},
               {'7', "slave", 'a', 1},
               {'f', "slave", 'c', 3}}) {
    abilities = kOwnAbilities;
    Settle();
    for (char node : {'b', 'c', '7', 'f'}) Deliver(From(node));
    core->Handle(now, ReplicationStatus{.offset = 100, .primary_link_up = true, .primary_last_io_ms = now});
    offsets['7'] = 99;
    dead.insert('a');
    DeclareFailed('a', 'b');
  }
  bool Asks(const Effects& effects) { return !SentOf(effects, MessageType::kFailoverAuthRequest).empty(); }
};

TEST(Election, BeginsWhenTheSiblingsHaveSpoken) {
  AmongTessera b;
  ++b.now;
  const Effects effects = b.Deliver(b.From('7', MessageType::kPong));
  EXPECT_TRUE(b.Asks(effects) || b.Asks(b.Tick()));
  EXPECT_EQ(b.core->current_epoch(), 11u);
}

TEST(Election, DoesNotWaitLongForASiblingThatIsSilent) {
  AmongTessera b;
  b.dead.insert('7');
  b.now += 49;
  EXPECT_FALSE(b.Asks(b.Tick()));
  b.now += 1;
  EXPECT_TRUE(b.Asks(b.Tick()));
}

TEST(Election, GivesWayToARivalOfTheSameEpochAndAsksAgain) {
  AmongTessera b;
  b.now += 50;
  ASSERT_TRUE(b.Asks(b.Tick()));
  b.dead.insert('c');
  b.DeclareFailed('c', 'b');
  Message rival = b.From('f', MessageType::kFailoverAuthRequest);
  rival.header.current_epoch = 11;
  EXPECT_TRUE(b.Asks(b.Deliver(rival)) || b.Asks(b.Tick()));  // its id is greater: this one goes first
  EXPECT_EQ(b.core->current_epoch(), 12u);
}

// The sibling repeats a lost request at its first tick after a second. Two requests at that time would split the votes.
TEST(Election, LetsABetterSiblingRepeatItsRequestOnce) {
  AmongTessera b;
  b.offsets['7'] = 500;
  b.Deliver(b.From('7', MessageType::kPong));
  Message request = b.From('7', MessageType::kFailoverAuthRequest);
  request.header.current_epoch = 11;
  b.Deliver(request);
  EXPECT_FALSE(b.Asks(b.Run(1200)));
  request.header.current_epoch = 12;
  b.Deliver(request);
  EXPECT_TRUE(b.Asks(b.Run(300)));
}

// Three of seven primaries fail: 1, 2 and 3, with the replicas a, b and c. The voters run Redis or Valkey.
struct ThreeOfSeven : Bench {
  static constexpr uint16_t kRedis = 0, kValkey9 = 0x1c00;  // node flags, as these servers send them

  static std::vector<Node> Nodes(char self) {
    std::vector<Node> nodes = {{'a', "slave", '1', 1}, {'b', "slave", '2', 2}, {'c', "slave", '3', 3}};
    for (int i = 1; i <= 7; ++i)
      nodes.push_back({static_cast<char>('0' + i), "master", '-', static_cast<Epoch>(i), std::to_string(i)});
    std::swap(nodes[0], nodes[static_cast<size_t>(self - 'a')]);
    return nodes;
  }
  static Options WithDefaultTimeout() {
    Options options = DefaultOptions();
    options.node_timeout_ms = 15000;
    return options;
  }
  ThreeOfSeven(char self, uint16_t flags) : Bench(Nodes(self), WithDefaultTimeout()) {
    other_flags = flags;
    Settle();
    core->Handle(now, ReplicationStatus{.offset = 100, .primary_link_up = true, .primary_last_io_ms = now});
    dead = {'1', '2', '3'};
    for (const char primary : dead) DeclareFailed(primary, '4');
  }
  // Returns the time until the current epoch is `epoch`, or a minute.
  Millis RunUntilEpoch(Epoch epoch) {
    const Millis start = now;
    for (; core->current_epoch() < epoch && now < start + 60'000; Tick()) now += 50;
    return now - start;
  }
  void Request(char candidate, Epoch epoch) {
    Message request = From(candidate, MessageType::kFailoverAuthRequest);
    request.header.current_epoch = epoch;
    Deliver(request);
  }
  void Claim(char winner, Epoch epoch) {
    Node& node = Find(winner);
    node = {winner, "master", '-', epoch, std::exchange(Find(node.primary).slots, "")};
    Deliver(From(winner, MessageType::kPong));
  }
};

TEST(Election, RepeatsACollidedRequestAmongValkeyVoters) {
  ThreeOfSeven b('b', ThreeOfSeven::kValkey9);
  EXPECT_LE(b.RunUntilEpoch(11), 50);
  b.Request('a', 11);
  b.Request('c', 11);
  b.Request('a', 12);
  EXPECT_LE(b.RunUntilEpoch(13), 50);
  for (const char voter : {'4', '5', '6', '7'}) b.Deliver(b.From(voter, MessageType::kFailoverAuthAck));
  EXPECT_TRUE(b.core->me().is(kPrimary));
}

TEST(Election, DoesNotRepeatARequestIfOneVoterRunsRedis) {
  ThreeOfSeven b('a', ThreeOfSeven::kValkey9);
  b.RunUntilEpoch(11);
  Message ping = b.From('7');
  ping.header.flags = kPrimary;
  b.Deliver(ping);
  b.Request('b', 11);
  EXPECT_EQ(b.core->current_epoch(), 11u);
}

TEST(Election, WaitsForTheShardsBeforeItAmongRedisVoters) {
  ThreeOfSeven b('c', ThreeOfSeven::kRedis);
  b.Run(1200);
  EXPECT_EQ(b.core->current_epoch(), 10u);
  b.Request('a', 11);
  b.Run(900);
  b.Claim('a', 11);
  b.Run(300);
  EXPECT_EQ(b.core->current_epoch(), 11u) << "the second shard's turn has only begun";
  b.Request('b', 12);
  b.Run(500);
  EXPECT_EQ(b.core->current_epoch(), 12u) << "a request now could overtake the one before it";
  b.Claim('b', 12);
  EXPECT_EQ(b.core->current_epoch(), 13u);
}

// The second shard requests votes first if its primary was the first to be marked as failed.
TEST(Election, WaitsForTheFirstShardAlthoughTheSecondHasElected) {
  ThreeOfSeven b('c', ThreeOfSeven::kRedis);
  b.Request('b', 11);
  b.Claim('b', 11);
  b.Run(1200);
  EXPECT_EQ(b.core->current_epoch(), 11u);
  b.Request('a', 12);
  b.Run(500);
  EXPECT_EQ(b.core->current_epoch(), 12u);
  b.Claim('a', 12);
  EXPECT_EQ(b.core->current_epoch(), 13u);
}

TEST(Election, DoesNotWaitForASecondShardThatLostLongAgo) {
  ThreeOfSeven b('c', ThreeOfSeven::kRedis);
  b.Request('b', 11);
  b.Run(1200);
  b.Request('a', 12);
  b.Claim('a', 12);
  EXPECT_EQ(b.core->current_epoch(), 13u);
}

TEST(Election, GivesASecondToEachShardThatDoesNotUseItsTurn) {
  EXPECT_LE(ThreeOfSeven('a', ThreeOfSeven::kRedis).RunUntilEpoch(11), 1000);
  EXPECT_EQ(ThreeOfSeven('b', ThreeOfSeven::kRedis).RunUntilEpoch(11), 2000);
  EXPECT_EQ(ThreeOfSeven('c', ThreeOfSeven::kRedis).RunUntilEpoch(11), 3000);
}

TEST(Election, GivesNoTurnToAShardWithoutACandidate) {
  ThreeOfSeven b('b', ThreeOfSeven::kRedis);
  b.dead.insert('a');
  b.DeclareFailed('a', '4');
  EXPECT_LE(b.RunUntilEpoch(11), 1000);
}

TEST(Election, GivesNoSecondTurnToAShardThatKeepsAsking) {
  ThreeOfSeven b('b', ThreeOfSeven::kRedis);
  b.Run(500);
  b.Request('a', 11);
  b.Run(900);
  b.Request('a', 12);
  EXPECT_EQ(b.RunUntilEpoch(13), 100);
}

TEST(Election, DoesNotStandWithDataOlderThanTheValidityFactorAllows) {
  Options options = Bench::DefaultOptions();
  options.repl_ping_replica_period_ms = 100;
  options.replica_validity_factor = 2;
  ReplicaOfFailed b(options);
  b.core->Handle(b.now, ReplicationStatus{.offset = 100, .primary_last_io_ms = b.now - 1000 - 2100 - 1});
  EXPECT_TRUE(Noted(b.Tick(), "link to the primary has been down for too long"));
  b.Run(3000);
  EXPECT_EQ(b.core->current_epoch(), 10u);
}

TEST(Election, StandsWithOldDataWhenTheFactorIsZero) {
  Options options = Bench::DefaultOptions();
  options.replica_validity_factor = 0;
  ReplicaOfFailed b(options);
  b.core->Handle(b.now, ReplicationStatus{.offset = 100, .primary_last_io_ms = 0});
  EXPECT_FALSE(b.RunUntilRequest().empty());
}

// The primary died when its dataset had arrived: half of it must not reign, all of it must.
TEST(Election, WaitsUntilThePrimarysDatasetIsLoaded) {
  Options options = Bench::DefaultOptions();
  options.replica_validity_factor = 0;
  ReplicaOfFailed b(options);
  b.core->Handle(b.now, ReplicationStatus{.dataset = Dataset::kLoading});
  EXPECT_TRUE(b.RunUntilRequest().empty());
  Effects effects;
  ASSERT_EQ(b.core->Failover(b.now, FailoverMode::kForce, effects), "");
  EXPECT_TRUE(b.RunUntilRequest(1000).empty()) << "not even by hand";
  b.Run(5000);
  b.core->Handle(b.now, ReplicationStatus{.offset = 100, .primary_last_io_ms = b.now});
  EXPECT_FALSE(b.RunUntilRequest().empty());
}

TEST(Election, StandsWithTheFirstDatasetOfItsShardThoughThePrimaryDiedBeforeItWasLoaded) {
  Bench b(SixNodes('d'));
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->Replicate(b.now, IdText('c'), true, effects), "");
  ReplicationStatus status{.offset = 100, .primary_last_io_ms = b.now, .primary = Id('c'), .resumed = true};
  b.core->Handle(b.now, status);
  b.dead.insert('c');
  b.DeclareFailed('c', 'b');
  b.Run(3000);
  EXPECT_EQ(b.core->current_epoch(), 10u) << "what it holds came from another shard";
  status.dataset = Dataset::kLoading;
  b.core->Handle(b.now, status);
  b.Run(3000);
  EXPECT_EQ(b.core->current_epoch(), 10u);
  status.dataset = Dataset::kWhole;
  status.resumed = false;
  b.core->Handle(b.now, status);
  b.Run(3000);
  EXPECT_EQ(b.core->current_epoch(), 11u);
}

TEST(Election, StandsWithADatasetGivenUpHalfwayOnlyWhenForced) {
  Options options = Bench::DefaultOptions();
  options.replica_validity_factor = 0;
  ReplicaOfFailed b(options);
  b.core->Handle(b.now, ReplicationStatus{.dataset = Dataset::kLost});
  EXPECT_TRUE(b.RunUntilRequest().empty());
  Effects effects;
  ASSERT_EQ(b.core->Failover(b.now, FailoverMode::kForce, effects), "");
  EXPECT_FALSE(b.SentOf(effects, MessageType::kFailoverAuthRequest).empty());
}

TEST(Election, DoesNotStandWhenToldNotTo) {
  Options options = Bench::DefaultOptions();
  options.replica_no_failover = true;
  ReplicaOfFailed b(options);
  EXPECT_TRUE(b.RunUntilRequest().empty());
  EXPECT_NE(b.core->NodesText(b.now, {}).find("myself,slave,nofailover"), std::string::npos);
}

TEST(Election, DoesNotStandForAPrimaryWithoutSlots) {
  Bench b({{'d', "slave", 'a', 1}, {'a', "master", '-', 1}, {'b', "master", '-', 2, "0-16383"}});
  b.Settle();
  b.core->Handle(b.now, ReplicationStatus{.offset = 77, .primary_last_io_ms = b.now});
  b.dead.insert('a');
  b.DeclareFailed('a', 'b');
  b.Run(3000);
  EXPECT_EQ(b.core->current_epoch(), 10u);
}

// Its primary came back without what it had not written to disk, and a full synchronisation began.
TEST(Election, IsNotWonWithDataThatIsBeingReplaced) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  b.core->Handle(b.now, ReplicationStatus{.offset = 0, .primary_last_io_ms = 0});
  b.Vote('b');
  b.Vote('c');
  EXPECT_TRUE(b.core->me().is(kReplica));
}

// The voter c is replaced: for a moment its slots are nobody's, and there are two voters, and one vote a half.
TEST(Election, NeedsTheMajorityOfAllWhoWereAsked) {
  Bench b({{'d', "slave", 'a', 1},
           {'a', "master", '-', 1, "0-100"},
           {'b', "master", '-', 2, "101-200"},
           {'c', "master", '-', 3, "201-300"},
           {'e', "master", '-', 4, "301-16383"},
           {'f', "slave", 'c', 3}});
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->Failover(b.now, FailoverMode::kForce, effects), "");
  b.Deliver(b.From('a', MessageType::kFailoverAuthAck));
  b.Deliver(b.From('b', MessageType::kFailoverAuthAck));
  Message m = b.From('c', MessageType::kPing);
  m.header.flags = kReplica;
  m.header.slots = {};
  m.header.primary = Id('f');
  b.Deliver(m);
  b.Tick();
  EXPECT_TRUE(b.core->me().is(kReplica));
}

TEST(Election, ForgetsVotesWhenItsPrimaryChanges) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  b.Vote('b');
  Effects effects;
  ASSERT_EQ(b.core->Replicate(b.now, IdText('c'), true, effects), "");
  b.Vote('c');
  EXPECT_TRUE(b.core->me().is(kReplica));
  EXPECT_EQ(b.core->me().primary, Id('c'));
}

// ---- voting: a is our node, b failed, e is its replica ----

struct Voter : Bench {
  static std::vector<Node> Nodes() {
    std::vector<Node> nodes = SixNodes('a');
    nodes.push_back({'7', "slave", 'b', 2});
    return nodes;
  }
  explicit Voter(Epoch last_vote = 0) : Bench(Nodes(), DefaultOptions(), 10, last_vote) {
    Settle();
    dead.insert('b');
    DeclareFailed('b', 'c');
  }
  Message Request(Epoch epoch, char candidate = 'e') {
    Message m = From(candidate, MessageType::kFailoverAuthRequest);
    m.header.current_epoch = epoch;
    return m;
  }
  bool Votes(const Effects& effects) { return !SentOf(effects, MessageType::kFailoverAuthAck).empty(); }
};

TEST(Vote, IsDurableBeforeItLeaves) {
  Voter b;
  Effects effects = b.Deliver(b.Request(11));
  auto votes = b.SentOf(effects, MessageType::kFailoverAuthAck);
  ASSERT_EQ(votes.size(), 1u);
  EXPECT_EQ(votes[0].to, 'e');
  EXPECT_EQ(votes[0].message.header.current_epoch, 11u);
  ASSERT_EQ(Position<SaveState>(effects), 0);
  EXPECT_TRUE(std::get<SaveState>(effects[0]).must_sync);
  EXPECT_NE(b.core->StateText().find("vars currentEpoch 11 lastVoteEpoch 11"), std::string::npos);
}

TEST(Vote, IsGivenOncePerEpoch) {
  Voter b;
  EXPECT_TRUE(b.Votes(b.Deliver(b.Request(11))));
  b.DeclareFailed('c', 'd');
  Message other = b.From('f', MessageType::kFailoverAuthRequest);
  other.header.current_epoch = 11;
  Effects effects = b.Deliver(other);
  EXPECT_FALSE(b.Votes(effects));
  EXPECT_TRUE(Noted(effects, "voted in that epoch already"));
}

TEST(Vote, IsRememberedOverARestart) {
  Voter b(10);
  Message m = b.Request(10);
  EXPECT_FALSE(b.Votes(b.Deliver(m)));
}

TEST(Vote, IsRefusedForAnOldEpoch) {
  Voter b;
  EXPECT_FALSE(b.Votes(b.Deliver(b.Request(9))));
}

TEST(Vote, IsRefusedWhileThePrimaryIsWell) {
  Voter b;
  Message m = b.From('f', MessageType::kFailoverAuthRequest);
  m.header.current_epoch = 11;
  EXPECT_FALSE(b.Votes(b.Deliver(m)));
}

TEST(Vote, IsGivenForAHealthyPrimaryWhenForced) {
  Voter b;
  Message m = b.From('f', MessageType::kFailoverAuthRequest);
  m.header.current_epoch = 11;
  m.header.force_ack = true;
  EXPECT_TRUE(b.Votes(b.Deliver(m)));
}

TEST(Vote, IsRefusedToASecondReplicaOfTheSamePrimaryForTwoNodeTimeouts) {
  Voter b;
  EXPECT_TRUE(b.Votes(b.Deliver(b.Request(11))));
  b.Run(1900);
  b.now += 99;
  EXPECT_FALSE(b.Votes(b.Deliver(b.Request(12, '7'))));
  b.now += 1;
  EXPECT_TRUE(b.Votes(b.Deliver(b.Request(13, '7'))));
}

TEST(Vote, IsGivenAgainToTheSameReplicaWhichCannotHaveWon) {
  Voter b;
  EXPECT_TRUE(b.Votes(b.Deliver(b.Request(11))));
  EXPECT_TRUE(b.Votes(b.Deliver(b.Request(12))));
  EXPECT_FALSE(b.Votes(b.Deliver(b.Request(12))));
}

TEST(Vote, IsGivenToAManualFailoverOfTheSamePrimaryASecondLater) {
  Voter b;
  EXPECT_TRUE(b.Votes(b.Deliver(b.Request(11))));
  Message m = b.Request(12, '7');
  m.header.force_ack = true;
  b.Run(900);
  EXPECT_FALSE(b.Votes(b.Deliver(m))) << "the first may have won, and acknowledged writes";
  b.Run(100);
  m.header.current_epoch = 13;
  EXPECT_TRUE(b.Votes(b.Deliver(m)));
}

TEST(Vote, IsRefusedByWhoMayHaveBeenReplaced) {
  Voter b;
  b.now += 1000 + 300;  // no majority answered since
  Effects effects = b.Deliver(b.Request(11));
  EXPECT_FALSE(b.Votes(effects));
  EXPECT_TRUE(Noted(effects, "has not reached a majority"));
}

// d replaced a, which is alive and may vote for a rival in the epoch that e asks d's vote for.
struct Successor : Bench {
  Successor() : Bench(SixNodes('d')) {
    Settle();
    Effects effects;
    EXPECT_EQ(core->Failover(now, FailoverMode::kForce, effects), "");
    for (char voter : {'b', 'c'}) Deliver(From(voter, MessageType::kFailoverAuthAck));
    EXPECT_TRUE(core->me().is(kPrimary));
    dead.insert('b');
    DeclareFailed('b', 'c');
  }
  bool VotesFor(char candidate, Epoch epoch) {
    Message m = From(candidate, MessageType::kFailoverAuthRequest);
    m.header.current_epoch = epoch;
    return !SentOf(Deliver(m), MessageType::kFailoverAuthAck).empty();
  }
};

TEST(Vote, IsLeftToThePredecessorForTwoNodeTimeouts) {
  Successor b;
  const Millis since = b.now;
  EXPECT_FALSE(b.VotesFor('e', 12));
  while (b.now < since + 1900) b.Run(100);
  EXPECT_FALSE(b.VotesFor('e', 13));
  b.Run(200);
  EXPECT_TRUE(b.VotesFor('e', 14));
}

// Which had lost its own with its lease.
TEST(Vote, IsTheSuccessorsAtOnceWhenThePredecessorFailed) {
  ReplicaOfFailed b;
  b.RunUntilRequest();
  b.Vote('b');
  b.Vote('c');
  ASSERT_TRUE(b.core->me().is(kPrimary));
  b.dead.insert('b');
  b.DeclareFailed('b', 'c');
  Message m = b.From('e', MessageType::kFailoverAuthRequest);
  m.header.current_epoch = 12;
  EXPECT_FALSE(b.SentOf(b.Deliver(m), MessageType::kFailoverAuthAck).empty());
}

TEST(Vote, IsTheSuccessorsOnceThePredecessorIsAReplica) {
  Successor b;
  Message m = b.From('a', MessageType::kPing);
  m.header.flags = kReplica;
  m.header.slots = {};
  m.header.primary = Id('d');
  b.Deliver(m);
  EXPECT_TRUE(b.VotesFor('e', 12));
}

TEST(Vote, IsNotTheSuccessorsInAnEpochThatThePredecessorReached) {
  Successor b;
  Message m = b.From('a', MessageType::kPing);
  m.header.flags = kReplica;
  m.header.primary = Id('d');
  m.header.current_epoch = 12;
  b.Deliver(m);
  EXPECT_FALSE(b.VotesFor('e', 12));
  EXPECT_TRUE(b.VotesFor('e', 13));
}

TEST(Vote, IsRefusedWhenASlotHasANewerConfigEpoch) {
  Voter b;
  Message m = b.Request(11);
  m.header.config_epoch = 0;
  Effects effects = b.Deliver(m);
  EXPECT_FALSE(b.Votes(effects));
  EXPECT_TRUE(Noted(effects, "slot 5461 has config epoch 2 here, it claims 0"));
}

TEST(Vote, IsRefusedToPrimariesAndUnknownNodes) {
  Voter b;
  Message m = b.From('c', MessageType::kFailoverAuthRequest);
  m.header.current_epoch = 11;
  EXPECT_FALSE(b.Votes(b.Deliver(m)));
  Message stranger = b.From('9', MessageType::kFailoverAuthRequest);
  stranger.header.current_epoch = 12;
  EXPECT_FALSE(b.Votes(b.Deliver(stranger)));
  EXPECT_EQ(b.core->current_epoch(), 11u) << "a stranger moves no epoch";
}

TEST(Vote, IsNotForPrimariesWithoutSlots) {
  Bench b({{'a', "master"}, {'b', "master", '-', 2, "0-16383"}, {'e', "slave", 'b', 2}});
  b.Settle();
  b.dead.insert('b');
  b.DeclareFailed('b', 'e');
  Message m = b.From('e', MessageType::kFailoverAuthRequest);
  m.header.current_epoch = 11;
  EXPECT_TRUE(b.SentOf(b.Deliver(m), MessageType::kFailoverAuthAck).empty());
}

}  // namespace
}  // namespace tessera::cluster
