#include "cluster/transactions/locks.h"

#include <gtest/gtest.h>

#include <set>

#include "tests/transactions/primary.h"

namespace tessera::cluster::transactions {
namespace {

using Granted = std::vector<Locks::Request*>;

TEST(Locks, OnlyCompatibleModesShareASlot) {
  using enum Mode;
  const std::set<std::set<Mode>> compatible = {{kRead},       {kPin},         {kPause},       {kDrain},
                                               {kPin, kRead}, {kPin, kWrite}, {kPin, kPause}, {kPause, kDrain}};
  Locks locks;
  for (const Mode first : {kRead, kWrite, kPin, kPause, kDrain}) {
    for (const Mode second : {kRead, kWrite, kPin, kPause, kDrain}) {
      Locks::Request held = {{1, 2}, first}, same = {{2, 3}, second}, other = {{kSlotCount - 1}, second};
      for (auto* request : {&held, &same, &other}) locks.Add(*request);
      EXPECT_TRUE(held.is_held() && other.is_held());
      EXPECT_EQ(same.is_held(), compatible.contains({first, second}));
      EXPECT_EQ(locks.IsHeld(second, 3), same.is_held()) << "all slots or none";
      for (auto* request : {&held, &same, &other}) locks.Remove(*request);
      EXPECT_FALSE(locks.IsHeld(first) || locks.IsHeld(second));
    }
  }
}

TEST(Locks, OnlyRequestsWithACommonDatabaseConflict) {
  Locks locks;
  const auto write = [](Databases databases) {
    return Locks::Request{.slots = {1}, .mode = Mode::kWrite, .databases = databases};
  };
  Locks::Request first = write(OnlyDatabase(0)), both = write(OnlyDatabase(0) | OnlyDatabase(1)),
                 second = write(OnlyDatabase(1)), third = write(OnlyDatabase(2));
  for (auto* request : {&first, &both, &second, &third}) locks.Add(*request);
  EXPECT_TRUE(first.is_held() && third.is_held());
  EXPECT_FALSE(locks.IsHeld(Mode::kWrite, 1, OnlyDatabase(1)));
  EXPECT_EQ(locks.Remove(first), Granted{&both});
  EXPECT_EQ(locks.Remove(both), Granted{&second});
}

TEST(Locks, VeryManyDatabasesTakeTurns) {
  Locks locks;
  std::list<Locks::Request> requests;
  for (int db = 0; db < 100; ++db)
    locks.Add(requests.emplace_back(Locks::Request{.slots = {1}, .mode = Mode::kWrite, .databases = OnlyDatabase(db)}));
  for (Locks::Request& request : requests) {
    EXPECT_TRUE(request.is_held());
    locks.Remove(request);
  }
  EXPECT_FALSE(locks.IsHeld(Mode::kWrite));
}

// A script without declared keys begins so.
TEST(Locks, ALockCountsOnlyOnceItHasASlot) {
  Locks locks;
  Locks::Request empty = {{}, Mode::kWrite}, extended = {{}, Mode::kWrite};
  for (auto* request : {&empty, &extended}) locks.Add(*request);
  EXPECT_TRUE(locks.TryExtend(extended, {}));
  EXPECT_FALSE(locks.IsHeld(Mode::kWrite));
  EXPECT_TRUE(locks.TryExtend(extended, {1}) && locks.TryExtend(extended, {2}));
  locks.Remove(empty);
  EXPECT_TRUE(locks.IsHeld(Mode::kWrite));
  locks.Remove(extended);
  EXPECT_FALSE(locks.IsHeld(Mode::kWrite));
}

TEST(Locks, ReadersDoNotOvertakeAWaitingWriter) {
  Locks locks;
  Locks::Request reader = {{1}}, writer = {{1, 2}, Mode::kWrite}, second = {{1}}, third = {{2}};
  for (auto* request : {&reader, &writer, &second, &third}) locks.Add(*request);
  EXPECT_TRUE(locks.IsWanted(Mode::kWrite, 2));
  EXPECT_EQ(locks.Remove(reader), Granted{&writer});
  EXPECT_EQ(locks.Remove(writer), (Granted{&second, &third}));
}

TEST(Locks, ACancelledRequestLetsLaterOnesPass) {
  Locks locks;
  Locks::Request reader = {{1}}, writer = {{1}, Mode::kWrite}, second = {{1}};
  for (auto* request : {&reader, &writer, &second}) locks.Add(*request);
  EXPECT_EQ(locks.Remove(writer), Granted{&second});
  EXPECT_EQ(locks.Remove(writer), Granted{});
  EXPECT_FALSE(locks.IsWanted(Mode::kWrite, 1));
}

TEST(Locks, ExpireUnlessTheyHaveARecord) {
  sim::Scheduler scheduler;
  sim::Random random(1);
  Primary node(scheduler, random, {});
  Participant& participant = node.participant;
  participant.Lock("plain", {{1}, Mode::kWrite});
  participant.Lock("prepared", {{2}, Mode::kWrite});
  participant.Pin("prepared", 2);
  ASSERT_TRUE(participant.Prepare("prepared", 9, ""));
  for (const Millis now : {0, 99}) participant.Tick(now, 100);
  EXPECT_TRUE(participant.Recover().empty() && participant.Knows("plain"));
  participant.Tick(100, 100);
  EXPECT_EQ(participant.Recover(), (std::vector<Participant::Question>{{"prepared", 9, Verb::kResolve}}));
  EXPECT_FALSE(participant.locks().IsHeld(Mode::kWrite, 1));
  EXPECT_TRUE(participant.locks().IsHeld(Mode::kWrite, 2));
  EXPECT_FALSE(participant.IsOverdue("prepared"));
  participant.Tick(134, 100);
  EXPECT_TRUE(participant.IsOverdue("prepared"));
}

TEST(Locks, ALateTurnWaitsOnlyForTheHolder) {
  Locks locks;
  Locks::Request holder = {{1}, Mode::kWrite}, next = holder;
  Locks::Request turn = {.slots = {1}, .mode = Mode::kPause, .is_turn = true};
  for (auto* request : {&holder, &next, &turn}) locks.Add(*request);
  EXPECT_EQ(locks.SetLate(Granted{&next, &turn}), Granted{});
  EXPECT_EQ(locks.Remove(holder), Granted{&turn});
  EXPECT_EQ(locks.Remove(turn), Granted{&next});
}

TEST(Locks, TheRouteOfASlowHolderGoesLast) {
  Locks locks;
  Locks::Request fast = {.slots = {1}, .mode = Mode::kWrite, .route = 7}, slow = fast, same = fast, other = fast;
  other.route = 8;
  for (auto* request : {&fast, &slow, &same, &other}) locks.Add(*request);
  EXPECT_EQ(locks.Remove(fast), Granted{&slow});
  locks.SetLate(Granted{&slow});
  EXPECT_EQ(locks.Remove(slow), Granted{&other});
  EXPECT_EQ(locks.Remove(other), Granted{&same});
}

TEST(Locks, ARequestBehindASlowHolderLeavesItsOtherSlotsToOthersAndDoesNotStarve) {
  Locks locks;
  Locks::Request slow = {{1}}, all = {{1, 2}, Mode::kWrite}, reader = {{1}}, other = {{2}}, last = {{2}};
  for (auto* request : {&slow, &all, &reader, &other}) locks.Add(*request);
  EXPECT_EQ(locks.SetLate(Granted{&slow}), Granted{&other});
  locks.SetLate(Granted{&slow, &other});
  EXPECT_EQ(locks.Remove(slow), Granted{});
  locks.Add(last);
  EXPECT_EQ(locks.Remove(other), Granted{&all});
}

TEST(Records, KeepTheirStoredFormAndRefuseAShortOne) {
  const std::string head("\0\0\1\2\0\1\0\1\0\3\0\4", 12);
  EXPECT_EQ((Record{false, 258, {3}, {4}, "work"}.Encode()), head + "work");
  EXPECT_EQ(Record::Decode(head + "work").value().Encode(), head + "work");
  for (size_t size = 0; size < head.size(); ++size) EXPECT_FALSE(Record::Decode(head.substr(0, size)));
}

}  // namespace
}  // namespace tessera::cluster::transactions
