#include "tests/cluster/bench.h"

namespace tessera::cluster {
namespace {

Message Claim(Bench& b, char who, Epoch epoch, const SlotSet& slots) {
  Message m = b.From(who);
  m.header.config_epoch = epoch;
  m.header.current_epoch = std::max<Epoch>(m.header.current_epoch, epoch);
  m.header.slots = slots;
  m.header.primary = NodeId();
  m.header.flags = kPrimary;
  return m;
}

TEST(ConfigUpdate, GivesASlotToTheGreaterConfigEpoch) {
  Bench b(SixNodes('a'));
  b.Settle();
  b.Deliver(Claim(b, 'c', 20, Slots(10000, 16383)));
  EXPECT_EQ(b.core->OwnerOf(10000)->id, Id('c'));
  EXPECT_EQ(b.core->OwnerOf(9999)->id, Id('b'));
  EXPECT_EQ(b.View('c').config_epoch, 20u);
  EXPECT_EQ(b.core->current_epoch(), 20u);
}

TEST(ConfigUpdate, MakesNewsAboutOthersDurableBeforeItSendsAgain) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message news = Claim(b, 'b', 11, Slots(5461, 10923));
  news.header.type = MessageType::kPong;
  news.header.current_epoch = 11;
  const Effects heard = b.Deliver(news);
  EXPECT_FALSE(Has<SaveState>(heard));
  EXPECT_TRUE(Has<SlotMapChanged>(heard));

  const Effects answer = b.Deliver(b.From('d'));
  ASSERT_EQ(Position<SaveState>(answer), 0);
  EXPECT_TRUE(All<SaveState>(answer)[0].must_sync);
  EXPECT_TRUE(Has<Send>(answer));
  EXPECT_FALSE(Has<SaveState>(b.Deliver(b.From('d'))));
}

TEST(ConfigUpdate, MakesNewsAboutOthersDurableAtTheNextTick) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message news = b.From('b', MessageType::kPong);
  news.header.current_epoch = 11;
  b.Deliver(news);
  const std::vector<SaveState> saves = All<SaveState>(b.Tick());
  ASSERT_EQ(saves.size(), 1u);
  EXPECT_TRUE(saves[0].must_sync);
}

TEST(ConfigUpdate, MakesTheLossOfAnOwnSlotDurableAtOnce) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message news = Claim(b, 'b', 11, Slots(5460, 10922));
  news.header.type = MessageType::kPong;
  const Effects effects = b.Deliver(news);
  ASSERT_EQ(Position<SaveState>(effects), 0);
  EXPECT_TRUE(All<SaveState>(effects)[0].must_sync);
  EXPECT_FALSE(All<SaveState>(effects)[0].slot_moved);
}

TEST(ConfigUpdate, BothEndsSyncASlotThatMovesByHand) {
  const auto expect_sync_first = [](const Effects& effects) {
    ASSERT_EQ(Position<SaveState>(effects), 0);
    EXPECT_TRUE(All<SaveState>(effects)[0].must_sync);
    EXPECT_TRUE(All<SaveState>(effects)[0].slot_moved);
  };
  Bench source(SixNodes('a')), target(SixNodes('b'));
  source.Settle();
  target.Settle();
  Effects effects;
  for (const Slot slot : {Slot{5459}, Slot{5460}}) {  // The first one also raises the epoch.
    ASSERT_EQ(source.core->SetSlotMigrating(source.now, slot, IdText('b'), effects), "");
    ASSERT_EQ(target.core->SetSlotImporting(target.now, slot, IdText('a'), effects), "");
    effects.clear();
    ASSERT_EQ(target.core->SetSlotNode(target.now, slot, IdText('b'), 0, effects), "");
  }
  expect_sync_first(effects);
  expect_sync_first(source.Deliver(Claim(source, 'b', 11, Slots(5459, 10922))));
}

TEST(ConfigUpdate, KeepsASlotFromASmallerOrEqualEpochAndCorrectsTheClaimant) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects = b.Deliver(Claim(b, 'b', 2, Slots(5461, 11000)));
  EXPECT_EQ(b.core->OwnerOf(11000)->id, Id('c'));
  auto updates = b.SentOf(effects, MessageType::kUpdate);
  ASSERT_EQ(updates.size(), 1u);
  EXPECT_EQ(updates[0].to, 'b');
  const auto& body = std::get<UpdateBody>(updates[0].message.body);
  EXPECT_EQ(body.node, Id('c'));
  EXPECT_EQ(body.config_epoch, 3u);
  EXPECT_EQ(body.slots, Slots(10923, 16383));
}

// With its old epoch nobody would vote for it.
TEST(ConfigUpdate, TellsAReplicaWhatItMissedOfItsPrimary) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message old = b.From('e');
  EXPECT_TRUE(b.SentOf(b.Deliver(old), MessageType::kUpdate).empty());
  for (const SlotSet& slots : {Slots(5461, 10922), Slots(5460, 10922)}) {
    b.Deliver(Claim(b, 'b', 20 + slots.count(), slots));
    auto updates = b.SentOf(b.Deliver(old), MessageType::kUpdate);
    ASSERT_EQ(updates.size(), 1u);
    EXPECT_EQ(updates[0].to, 'e');
    EXPECT_EQ(std::get<UpdateBody>(updates[0].message.body).node, Id('b'));
  }
}

TEST(ConfigUpdate, TakesUnassignedSlotsWhateverTheEpoch) {
  Bench b({{'a', "master", '-', 5, "0-100"}, {'b', "master", '-', 2}});
  b.Settle();
  b.Deliver(Claim(b, 'b', 2, Slots(200, 300)));
  EXPECT_EQ(b.core->OwnerOf(200)->id, Id('b'));
}

TEST(ConfigUpdate, KeepsRoutingToAnOwnerThatStoppedClaimingUntilSomebodyClaims) {
  Bench b(SixNodes('a'));
  b.Settle();
  b.Deliver(Claim(b, 'c', 3, Slots(10924, 16383)));
  ASSERT_TRUE(b.core->OwnerOf(10923));
  EXPECT_EQ(b.core->OwnerOf(10923)->id, Id('c'));
  b.Deliver(Claim(b, 'b', 2, Slots(5461, 10923)));
  EXPECT_EQ(b.core->OwnerOf(10923)->id, Id('b')) << "a smaller epoch wins what nobody claims";
}

TEST(ConfigUpdate, DropsTheKeysOfSlotsItLostWhileItKeepsOthers) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects = b.Deliver(Claim(b, 'b', 20, Slots(5000, 10922)));
  auto drops = All<DropKeysInSlots>(effects);
  ASSERT_EQ(drops.size(), 1u);
  EXPECT_EQ(drops[0].slots, Slots(5000, 5460));
  EXPECT_TRUE(b.core->me().is(kPrimary));
  EXPECT_EQ(b.core->me().slot_count, 5000);
}

TEST(ConfigUpdate, ClearsTheMigratingMarkOfALostSlot) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->SetSlotMigrating(b.now, 5000, IdText('b'), effects), "");
  b.Deliver(Claim(b, 'b', 20, Slots(5000, 10922)));
  EXPECT_FALSE(b.core->MigratingTo(5000));
}

TEST(ConfigUpdate, LeavesImportingSlotsToTheOperator) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->SetSlotImporting(b.now, 6000, IdText('b'), effects), "");
  b.Deliver(Claim(b, 'c', 20, Slots(6000, 6001)));
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('b'));
  EXPECT_EQ(b.core->OwnerOf(6001)->id, Id('c'));
}

// The giver got a greater epoch between the operator's SETSLOT NODE here and the one there. Its claim has no keys
// behind it.
TEST(ConfigUpdate, GoesOnImportingFromWhoSucceedsTheGiver) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->SetSlotImporting(b.now, 6000, IdText('b'), effects), "");
  b.dead.insert('b');
  b.DeclareFailed('b', 'c');
  ASSERT_FALSE(b.core->ok());
  b.Find('e') = {'e', "master", '-', 20, "5461-10922"};
  Message m = b.From('e');
  std::get<GossipBody>(m.body).extensions.shard_id = Id('b');
  b.Deliver(m);
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('e'));
  EXPECT_EQ(b.core->ImportingFrom(6000)->id, Id('e'));
  b.Run(1500);
  EXPECT_TRUE(b.core->ok());
}

TEST(ConfigUpdate, InsistsOnceOnASlotThatWasMovedHere) {
  Bench b(SixNodes('a'));
  b.Settle();
  auto move = [&] {
    Effects effects;
    EXPECT_EQ(b.core->SetSlotImporting(b.now, 6000, IdText('b'), effects), "");
    EXPECT_EQ(b.core->SetSlotNode(b.now, 6000, IdText('a'), 1, effects), "");
  };
  move();
  Effects effects = b.Deliver(Claim(b, 'b', 20, Slots(5461, 10922)));
  EXPECT_FALSE(Has<DropKeysInSlots>(effects));
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('a'));
  EXPECT_EQ(b.core->me().config_epoch, 21u);
  EXPECT_FALSE(b.SentOf(effects, MessageType::kPong).empty());
  b.Deliver(Claim(b, 'b', 30, Slots(5461, 10922)));
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('b')) << "two operators: the last one wins";

  move();
  SlotSet known = Slots(5461, 10922);
  known.reset(6000);
  b.Deliver(Claim(b, 'b', 30, known));  // the giver knows
  b.Deliver(Claim(b, 'b', 40, Slots(5461, 10922)));
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('b'));
}

// The giver had no other slots: it is a replica here now, and is made this node's successor.
TEST(ConfigUpdate, YieldsASlotThatWasMovedHereToAGiverThatBecameItsReplica) {
  Bench b({{'a', "master", '-', 1, "0-5460"}, {'b', "master", '-', 2, "5461-16382"}, {'c', "master", '-', 3, "16383"}});
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->SetSlotImporting(b.now, 16383, IdText('c'), effects), "");
  ASSERT_EQ(b.core->SetSlotNode(b.now, 16383, IdText('a'), 1, effects), "");
  Message m = b.From('c');
  m.header.primary = Id('a');
  m.header.flags = kReplica;
  m.header.slots = b.core->me().slots;
  b.Deliver(m);
  ASSERT_EQ(b.View('c').primary, Id('a'));
  b.Deliver(Claim(b, 'c', 20, b.core->me().slots));
  EXPECT_EQ(b.core->OwnerOf(16383)->id, Id('c'));
  EXPECT_TRUE(b.core->me().is(kReplica));
}

TEST(ConfigUpdate, InsistsForAShortTimeOnly) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->SetSlotImporting(b.now, 6000, IdText('b'), effects), "");
  ASSERT_EQ(b.core->SetSlotNode(b.now, 6000, IdText('a'), 1, effects), "");
  b.dead.insert('b');
  for (int i = 0; i < 30; ++i) b.Run(100);
  b.Deliver(Claim(b, 'b', 20, Slots(5461, 10922)));
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('b'));
}

TEST(ConfigUpdate, YieldsASlotThatWasMovedHereToAnotherShard) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects;
  ASSERT_EQ(b.core->SetSlotImporting(b.now, 6000, IdText('b'), effects), "");
  ASSERT_EQ(b.core->SetSlotNode(b.now, 6000, IdText('a'), 1, effects), "");
  b.Deliver(Claim(b, 'c', 20, Slots(6000, 6000)));
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('c'));
}

TEST(ConfigUpdate, BecomesAReplicaOfWhoeverTakesTheLastSlot) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects = b.Deliver(Claim(b, 'd', 20, Slots(0, 5460)));
  EXPECT_TRUE(b.core->me().is(kReplica));
  EXPECT_EQ(b.core->me().primary, Id('d'));
  auto follow = All<FollowPrimary>(effects);
  ASSERT_EQ(follow.size(), 1u);
  EXPECT_EQ(follow[0].id, Id('d'));
  EXPECT_EQ(follow[0].endpoint.port, 7000);
  EXPECT_FALSE(Has<DropKeysInSlots>(effects)) << "the full sync replaces the data";
  EXPECT_EQ(Position<SaveState>(effects), 0);
}

TEST(ConfigUpdate, FollowsTheWinnerAsAReplicaOfTheLoser) {
  Bench b({{'7', "slave", 'a', 1},
           {'a', "master", '-', 1, "0-5460"},
           {'d', "slave", 'a', 1},
           {'b', "master", '-', 2, "5461-16383"}});
  b.Settle();
  Effects effects = b.Deliver(Claim(b, 'd', 20, Slots(0, 5460)));
  EXPECT_EQ(b.core->me().primary, Id('d'));
  EXPECT_TRUE(Has<FollowPrimary>(effects));
}

TEST(ConfigUpdate, StaysWithAnEmptyPrimaryWhenReplicaMigrationIsOffAndTheWinnerIsAnother) {
  Options options = Bench::DefaultOptions();
  options.allow_replica_migration = false;
  Bench b(SixNodes('a'), options);
  b.Settle();
  b.Deliver(Claim(b, 'b', 20, Slots(0, 10922)));
  EXPECT_TRUE(b.core->me().is(kPrimary));
  EXPECT_EQ(b.core->me().slot_count, 0);
}

TEST(ConfigUpdate, MovesSlotsWithinTheShardWhenTheOldPrimarySpeaksFirst) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message m = b.From('b');
  m.header.primary = Id('e');
  m.header.flags = kReplica;
  m.header.config_epoch = 20;
  m.header.current_epoch = 20;
  b.Deliver(m);
  EXPECT_TRUE(b.View('b').is(kReplica));
  EXPECT_TRUE(b.View('e').is(kPrimary));
  EXPECT_EQ(b.View('b').primary, Id('e'));
  EXPECT_EQ(b.core->OwnerOf(6000)->id, Id('e'));
  EXPECT_TRUE(b.core->ok());
}

TEST(ConfigUpdate, IgnoresTheRoleInAMessageFromBeforeAPromotion) {
  for (const char self : {'a', 'b'}) {
    Bench b(SixNodes(self));
    b.Settle();
    const Message as_replica = b.From('d', MessageType::kPong);
    b.Deliver(Claim(b, 'd', 11, Slots(0, 5460)));
    b.Reply(as_replica);
    ASSERT_NE(b.core->OwnerOf(0), nullptr);
    EXPECT_EQ(b.core->OwnerOf(0)->id, Id('d'));
    EXPECT_TRUE(b.View('d').is(kPrimary));
    EXPECT_FALSE(b.View('d').is(kFail));

    // The node restarts with an older nodes.conf.
    b.core->Handle(b.now, LinkClosed{b.View('d').outbound});
    b.core->Handle(++b.now, Tick{});
    b.core->Handle(b.now, LinkOpened{b.View('d').outbound});
    b.Reply(as_replica);
    EXPECT_EQ(b.core->OwnerOf(0), &b.View('d'));
    EXPECT_TRUE(b.View('d').is(kFail));
  }
}

TEST(ConfigUpdate, FreesTheSlotsOfAPrimaryThatLeftItsShard) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message m = b.From('b');
  m.header.primary = Id('c');
  m.header.flags = kReplica;
  m.header.config_epoch = 3;
  m.header.slots = Slots(10923, 16383);
  b.Deliver(m);
  EXPECT_FALSE(b.core->OwnerOf(6000));
  EXPECT_EQ(b.View('b').primary, Id('c'));
}

TEST(ConfigUpdate, LeavesAPrimaryThatBecameAReplica) {
  Bench b({{'7', "slave", 'a', 1},
           {'a', "master", '-', 1, "0-5460"},
           {'d', "slave", 'a', 1},
           {'b', "master", '-', 2, "5461-16383"}});
  b.Settle();
  Message m = b.From('a');
  m.header.primary = Id('d');
  m.header.flags = kReplica;
  m.header.config_epoch = 20;
  Effects effects = b.Deliver(m);
  EXPECT_EQ(b.core->me().primary, Id('d'));
  EXPECT_TRUE(Has<FollowPrimary>(effects));
}

TEST(ConfigUpdate, BelievesAnUpdateWithANewerEpoch) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message m = b.From('c', MessageType::kUpdate);
  m.body = UpdateBody{20, Id('d'), Slots(0, 5460)};
  b.Deliver(m);
  EXPECT_TRUE(b.View('d').is(kPrimary));
  EXPECT_EQ(b.core->me().primary, Id('d'));
}

TEST(ConfigUpdate, IgnoresAnUpdateThatIsNotNewerOrAboutItself) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message m = b.From('c', MessageType::kUpdate);
  m.body = UpdateBody{1, Id('d'), Slots(0, 5460)};
  b.Deliver(m);
  EXPECT_TRUE(b.View('d').is(kReplica));
  m.body = UpdateBody{50, Id('a'), Slots(0, 1)};
  b.Deliver(m);
  EXPECT_EQ(b.core->me().slot_count, 5461);
}

// Else it would defend, against whom they went to, an owner that has given them up.
TEST(ConfigUpdate, SlotsThatNobodyClaimsAreFreeAfterARestartToo) {
  Bench b(SixNodes('a'));
  b.Settle();
  b.Deliver(Claim(b, 'b', 17, Slots(5462, 10922)));
  ASSERT_EQ(b.core->OwnerOf(5461)->id, Id('b')) << "still routed there";
  std::string error;
  b.core = Core::Load(Bench::DefaultOptions(), 1, b.now, b.core->StateText(), &error);
  ASSERT_TRUE(b.core) << error;
  b.inbound.clear();
  ASSERT_EQ(b.core->OwnerOf(5461)->id, Id('b'));
  b.Deliver(Claim(b, 'c', 16, Slots(5461, 5461) | Slots(10923, 16383)));
  EXPECT_EQ(b.core->OwnerOf(5461)->id, Id('c'));
  EXPECT_EQ(b.core->OwnerOf(5462)->id, Id('b'));
}

TEST(ConfigEpoch, CollisionMovesTheSmallerIdOn) {
  Bench b(SixNodes('a'));
  b.Settle();
  Effects effects = b.Deliver(Claim(b, 'b', 1, Slots(5461, 10922)));
  EXPECT_EQ(b.core->me().config_epoch, 1u) << "b had epoch 2 already and keeps it";
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 1u) << "the others are asked first";
  b.Run(1000);
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 11u);
  EXPECT_EQ(b.core->current_epoch(), 11u);
}

// Seed 8458 of the simulator: two replicas took over at once and got the same epoch; one of their primaries, which had
// heard of the other's only, had raised its own to that.
TEST(ConfigEpoch, CollisionIsNotSettledBeforeASuccessorCouldBeHeardOf) {
  Bench b(SixNodes('a'));
  b.Settle();
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  b.Deliver(Claim(b, 'e', 9, Slots(0, 5460)));
  EXPECT_EQ(b.core->me().config_epoch, 1u);
  ASSERT_NE(b.core->OwnerOf(0), nullptr);
  EXPECT_EQ(b.core->OwnerOf(0)->id, Id('e'));
}

TEST(ConfigEpoch, CollisionIsNotSettledAfterASuccessorHasSentAnUpdateAboutItself) {
  Bench b(SixNodes('a'));
  b.Settle();
  b.Deliver(Claim(b, 'f', 1, SlotSet()));
  b.Run(1000);
  Message update = Claim(b, 'b', 12, Slots(0, 10922));
  update.header.type = MessageType::kUpdate;
  update.body = UpdateBody{12, Id('b'), Slots(0, 10922)};
  b.Deliver(update);
  b.Deliver(Claim(b, 'f', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 1u);
}

TEST(ConfigEpoch, CollisionIsTheOthersBusinessWhenItsIdIsSmaller) {
  Bench b({{'c', "master", '-', 3, "0-100"}, {'a', "master", '-', 1, "200-300"}});
  b.Settle();
  b.Deliver(Claim(b, 'a', 3, Slots(200, 300)));
  EXPECT_EQ(b.core->me().config_epoch, 3u);
}

// With a new epoch it would take its slots back from whom it does not know yet.
TEST(ConfigEpoch, CollisionWaitsUntilAMajorityIsHeard) {
  Bench b(SixNodes('a'));
  b.Settle();
  b.dead = {'b', 'c'};
  b.now += 1300;
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 1u);
  b.dead.clear();
  b.Run(3000);
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 11u);
}

TEST(ConfigEpoch, CollisionIsNotSettledWhileAReplicaStandsByTheUsersOrder) {
  Bench b(SixNodes('a'));
  b.Settle();
  b.Deliver(b.From('d', MessageType::kMfStart));
  b.Deliver(Claim(b, 'f', 1, SlotSet()));
  b.Run(3000);
  b.Deliver(Claim(b, 'f', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 1u);
}

TEST(ConfigEpoch, CollisionIsNotSettledAfterAVoteForAReplicaOfItsOwn) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message request = b.From('d', MessageType::kFailoverAuthRequest);
  request.header.current_epoch = 11;
  request.header.force_ack = true;
  ASSERT_FALSE(b.SentOf(b.Deliver(request), MessageType::kFailoverAuthAck).empty());
  b.Deliver(Claim(b, 'f', 1, SlotSet()));
  b.Run(1000);
  b.Deliver(Claim(b, 'f', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 1u);
}

TEST(ConfigEpoch, CollisionIsNotSettledAgainstAnOwnerWhoWasForgottenHere) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message m = b.From('c', MessageType::kUpdate);
  m.body = UpdateBody{5, Id('9'), Slots(0, 5460)};
  b.Deliver(m);
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  b.Run(1000);
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 1u);
  b.Run(5000);  // nobody speaks of it any more
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  b.Run(1000);
  b.Deliver(Claim(b, 'd', 1, SlotSet()));
  EXPECT_EQ(b.core->me().config_epoch, 11u);
}

// A replica's messages carry the epoch of its primary. Once it is a primary itself, nothing would take that back.
TEST(ConfigEpoch, IsNotLearnedFromAReplica) {
  Bench b(SixNodes('a'));
  b.Settle();
  Message m = b.From('e');
  m.header.config_epoch = 9;
  b.Deliver(m);
  EXPECT_LT(b.View('e').config_epoch, 9u);
}

TEST(SlotsWithKeys, ClaimsWhatNobodyOwnsAndDropsTheRest) {
  Bench b({{'a', "master", '-', 1, "0-100"}, {'b', "master", '-', 2, "101-200"}});
  Effects effects = b.core->Handle(b.now, SlotsWithKeys{Slots(50, 250)});
  EXPECT_EQ(b.core->OwnerOf(250)->id, Id('a'));
  EXPECT_EQ(b.core->OwnerOf(150)->id, Id('b'));
  EXPECT_TRUE(b.core->Marks().empty());
  const auto drops = All<DropKeysInSlots>(effects);
  ASSERT_EQ(drops.size(), 1u);
  EXPECT_EQ(drops[0].slots, Slots(101, 200));
  EXPECT_TRUE(drops[0].keeps_files);
  EXPECT_TRUE(Has<SaveState>(effects));
}

// Some keys of a slot that is lost in the midst of loading are there, some come later, and no log would tell of a drop.
TEST(SlotsWithKeys, DropsWhatWasLostWhileItWasLoaded) {
  Bench b({{'a', "master", '-', 1, "0-100"}, {'b', "master", '-', 2, "101-200"}}, Bench::DefaultOptions(), 10, 0, true);
  Message m = b.From('b');
  m.header.config_epoch = 3;
  m.header.slots = Slots(50, 200);
  EXPECT_FALSE(Has<DropKeysInSlots>(b.Deliver(m)));
  ASSERT_EQ(b.core->OwnerOf(60)->id, Id('b'));
  Effects effects = b.core->Handle(b.now, SlotsWithKeys{Slots(40, 120)});
  auto drops = All<DropKeysInSlots>(effects);
  ASSERT_EQ(drops.size(), 2u);
  EXPECT_EQ(drops[0].slots, Slots(50, 100));
  EXPECT_FALSE(drops[0].keeps_files);
  EXPECT_EQ(drops[1].slots, Slots(101, 120)) << "never this node's, as far as it knows";
  EXPECT_TRUE(drops[1].keeps_files);
  EXPECT_EQ(b.core->OwnerOf(40)->id, Id('a'));
}

TEST(SlotsWithKeys, SaysNothingToAReplica) {
  Bench b(SixNodes('d'));
  b.core->Handle(b.now, SlotsWithKeys{Slots(6000, 6000)});
  EXPECT_FALSE(b.core->ImportingFrom(6000));
}

}  // namespace
}  // namespace tessera::cluster
