// Finding the slots that are used together, and choosing their shard.
#include <gtest/gtest.h>

#include <cmath>
#include <functional>
#include <numeric>
#include <random>
#include <set>

#include "cluster/colocation/kept_groups.h"
#include "cluster/colocation/placement.h"
#include "cluster/colocation/usage.h"

namespace tessera::cluster::colocation {
namespace {

using SlotLists = std::vector<std::vector<Slot>>;

Group Consecutive(size_t first, size_t count) {
  Group group = {std::vector<Slot>(count), kBusyRequestsPerS};
  std::iota(group.slots.begin(), group.slots.end(), static_cast<Slot>(first));
  return group;
}

class SlotUsageTest : public testing::Test {
 protected:
  Slot Any(unsigned among = kSlotCount) { return static_cast<Slot>(random_() % among); }
  void Request(const std::set<Slot>& slots) { usage_.Count(now_, std::vector<Slot>(slots.begin(), slots.end())); }

  SlotLists BusyAfter(Millis duration_ms, Millis interval_ms, const std::function<void()>& requests) {
    for (const Millis end = now_ + duration_ms; now_ < end; now_ += interval_ms) requests();
    SlotLists lists;
    for (const Group& group : BusyGroups(usage_.Recent(now_))) lists.push_back(group.slots);
    return lists;
  }

  Usage usage_;
  Millis now_ = 0;
  std::mt19937 random_{1};
};

TEST_F(SlotUsageTest, JoinsThePatternsOfAQueueAndForgetsThem) {
  const auto job = [&] {
    Request({Any(3), 900});
    Request({0, 1, 2});
  };
  EXPECT_EQ(BusyAfter(5000, 20, job), SlotLists());
  EXPECT_EQ(BusyAfter(5000, 20, job), (SlotLists{{0, 1, 2, 900}}));
  EXPECT_EQ(usage_.Recent(now_ + 60'000).size(), 1u);
  EXPECT_EQ(usage_.Recent(now_ + 600'000).size(), 0u);
}

TEST_F(SlotUsageTest, TheSlotsOfJobsDoNotJoinQueues) {
  const auto jobs = [&] {
    const Slot job = Any();
    for (int i = 0; i < 6; ++i) Request({1, 2, 3, 4, 5, job, Any(), Any(), Any(), Any(), Any(), Any()});
    Request({11, 12, job});
  };
  EXPECT_EQ(BusyAfter(16'000, 10, jobs), (SlotLists{{1, 2, 3, 4, 5}, {11, 12}}));
}

TEST_F(SlotUsageTest, FindsAQueueAmongManyRandomRequests) {
  const auto requests = [&] {
    for (int i = 0; i < 100; ++i) Request({Any(), Any(), Any(), Any(), Any(), Any()});
    Request({1, 2, 3, Any()});
  };
  EXPECT_EQ(BusyAfter(10'000, 25, requests), (SlotLists{{1, 2, 3}}));
}

TEST_F(SlotUsageTest, IgnoresRandomAndRareRequests) {
  for (const unsigned keys : {30, 100, 16384}) {
    EXPECT_EQ(BusyAfter(10'000, 1, [&] { Request({Any(keys), Any(keys)}); }), SlotLists()) << keys;
    EXPECT_EQ(BusyAfter(10'000, 2, [&] { Request({Any(keys), Any(keys), Any(keys), Any(keys)}); }), SlotLists())
        << keys;
  }
  const auto zipf = [&] { return static_cast<Slot>(std::pow(16000, Any(10000) / 10000.0)); };
  EXPECT_EQ(BusyAfter(10'000, 1, [&] { Request({zipf(), zipf(), zipf(), zipf(), zipf()}); }), SlotLists());
  EXPECT_EQ(BusyAfter(20'000, 200, [&] { Request({7000, 8000}); }), SlotLists());
}

TEST(SlotGroupsTest, AddsTheRatesOfAllNodes) {
  EXPECT_EQ(GroupsText(BusyGroups({{{1, 2}, 9}, {{3, 4}, 8}, {{2, 3}, 7}, {{8, 9}, 9}})), "1+2+3+4@24");
}

TEST(SlotGroupsTest, AChainStaysWithinTheLimits) {
  Groups chain;
  for (size_t slot = 0; slot < 3000; ++slot) chain.push_back(Consecutive(slot, 2));
  const Groups joined = Join(chain);
  EXPECT_EQ(joined.front().slots.size(), kGroupSlotsMax);
  EXPECT_EQ(SlotsOf(joined).count(), kGroupedSlotsMax);
  Groups parsed;
  EXPECT_TRUE(ParseGroups(GroupsText(joined), parsed));
  EXPECT_EQ(parsed, joined);
}

TEST(SlotGroupsTest, RefusesMalformedText) {
  Groups groups;
  for (const char* text : {"1+2", "1@5", "@5", "2+1@5", "1+16384@5", "1++2@5", "1+2@-1", "1+2@5 2+3@5"})
    EXPECT_FALSE(ParseGroups(text, groups)) << text;
}

TEST(SlotGroupsTest, KeptGroupsGrowUntilTheirSlotsAreUnused) {
  GroupKeeper keeper;
  KeptGroups kept;
  for (size_t hour = 0; hour < 6; ++hour)
    keeper.Update(static_cast<Millis>(hour) * 3'600'000, {Consecutive(1 + hour % 2, 2)}, kept);
  EXPECT_EQ(GroupsText(kept.groups), "1+2+3@0");
  EXPECT_EQ(kept.version, 2u);
  keeper.Update(2 * kKeptUnusedMs, {{{2, 3}, 2}}, kept);
  EXPECT_EQ(GroupsText(kept.groups), "2+3@0");
  keeper.Update(4 * kKeptUnusedMs, {}, kept);
  EXPECT_EQ(kept.groups, Groups());
}

class GatherTest : public testing::Test {
 protected:
  GatherTest() {
    for (size_t slot = 0; slot < kSlotCount; ++slot) owners_[slot / 4096].slots.set(slot);
  }

  // -1 if no slot moves.
  int TargetOf(const Group& group, int max_imbalance = 10) const {
    const std::vector<Move> moves = Gather(group, others_ | SlotsOf({group}), owners_, max_imbalance);
    return moves.empty() ? -1 : static_cast<int>(moves.front().to);
  }

  std::vector<Owner> owners_{4};
  SlotSet others_;
};

TEST_F(GatherTest, MovesTheFewestSlots) {
  EXPECT_EQ(Gather({{1, 5000, 5001, 9000}}, {}, owners_, 10), (std::vector<Move>{{0, 1, {1}}, {2, 1, {9000}}}));
  EXPECT_EQ(TargetOf({{1, 2}}), -1);
}

TEST_F(GatherTest, SpreadsTheGroups) {
  others_.set(7);
  EXPECT_EQ(TargetOf({{1, 5000}}), 1);
  others_ = SlotsOf({Consecutive(0, 2048)});
  EXPECT_EQ(TargetOf({{1, 2, 5000}}), 1);
}

TEST_F(GatherTest, KeepsTheBalance) {
  EXPECT_EQ(TargetOf(Consecutive(4096 - 40, 100), 1), 1);
  EXPECT_EQ(TargetOf(Consecutive(4096 - 41, 100), 1), -1);
}

TEST_F(GatherTest, AvoidsShardsThatLeaveOrAreFull) {
  owners_[0].leaves = owners_[1].is_full = true;
  EXPECT_EQ(TargetOf({{1, 2}}), 2);
  owners_[0].slots.reset(2);
  EXPECT_EQ(TargetOf({{1, 2}}), -1);
}

}  // namespace
}  // namespace tessera::cluster::colocation
