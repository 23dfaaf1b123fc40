#include "tests/cluster/net.h"

namespace tessera::cluster {
namespace {

// Three primaries with a third of the slots each; slot 7 is the first one's.
class SlotMigrationTest : public testing::Test {
 protected:
  SlotMigrationTest() : net_(3) {
    for (size_t i = 0; i < 3; ++i) {
      SlotSet slots;
      for (size_t slot = i * 5000; slot < (i == 2 ? kSlotCount : (i + 1) * 5000); ++slot) slots.set(slot);
      EXPECT_EQ(Do(i, [&](Core& core, Effects& effects) { return core.AddSlots(net_.now, slots, effects); }), "");
      EXPECT_EQ(Do(i, [&](Core& core, Effects& effects) { return core.SetConfigEpoch(net_.now, i + 1, effects); }), "");
    }
    net_.Meet(0, 1);
    net_.Meet(0, 2);
    net_.Run(8000);
    moved_.set(7);
  }
  template <typename Command>
  Error Do(size_t node, Command command) {
    Effects effects;
    const Error error = command(net_.core(node), effects);
    writes_resumed_ = false;
    for (const Effect& effect : effects) writes_resumed_ |= std::holds_alternative<ResumeWrites>(effect);
    net_.CarryOut(node, std::move(effects));
    return error;
  }
  Error Give(const SlotSet& slots) {
    return Do(0, [&](Core& core, Effects& effects) {
      return core.GiveSlots(net_.now, slots, net_.core(1).self().view(), effects);
    });
  }
  Error Take(Millis asked_ms) {
    const Core::Grant grant{asked_ms, net_.now};
    const auto take = [&](Core& core, Effects& effects) {
      return core.TakeSlots(net_.now, moved_, net_.core(0).self().view(), grant, effects);
    };
    const Error error = Do(1, take);
    if (error.code() != ErrorCode::kTryAgain) return error;
    ++net_.now;  // it has received the source's claim meanwhile
    return Do(1, take);
  }
  void ExpectOwner(size_t owner) {
    for (size_t by = 0; by < 3; ++by) EXPECT_EQ(net_.core(by).OwnerOf(7)->id, net_.core(owner).self()) << by;
  }

  Net net_;
  SlotSet moved_;
  bool writes_resumed_ = false;
};

TEST_F(SlotMigrationTest, AllLearnTheNewOwner) {
  ASSERT_TRUE(net_.core(0).ok());
  ASSERT_EQ(Give(moved_), "");
  EXPECT_EQ(net_.core(0).InTransit(), moved_);
  ASSERT_EQ(Take(net_.now), "");
  ExpectOwner(1);
  EXPECT_TRUE(net_.core(0).InTransit().none());
}

TEST_F(SlotMigrationTest, WhoGivesKeepsItsEpochUntilTheSlotsAreTaken) {
  std::string reply;
  const auto bump = [&](Core& core, Effects& effects) { return core.BumpEpoch(net_.now, reply, effects); };
  ASSERT_EQ(Do(0, bump), "");
  ASSERT_EQ(Give(moved_), "");
  ASSERT_EQ(Do(2, bump), "");
  ASSERT_EQ(Do(0, bump), "");
  EXPECT_TRUE(reply.starts_with("STILL")) << reply;
  ASSERT_EQ(Take(net_.now), "");
  ExpectOwner(1);
  ASSERT_EQ(Do(0, bump), "");
  EXPECT_TRUE(reply.starts_with("BUMPED")) << reply;
  net_.Run(5000);
  ExpectOwner(1);
}

TEST_F(SlotMigrationTest, WhatNobodyTookIsServedAgainWithAGreaterEpoch) {
  const Epoch before = net_.core(0).current_epoch();
  ASSERT_EQ(Give(moved_), "");
  net_.Run(800);
  EXPECT_EQ(net_.core(0).InTransit(), moved_);
  net_.Run(2200);
  EXPECT_TRUE(net_.core(0).InTransit().none());
  ExpectOwner(0);
  // Greater than that of a claim the taker may have on disk, and nobody heard.
  EXPECT_EQ(net_.core(0).me().config_epoch, before + 2);
}

TEST_F(SlotMigrationTest, WhoAskedLongAgoTakesNothing) {
  ASSERT_EQ(Give(moved_), "");
  EXPECT_NE(Take(net_.now - 1001), "");
  ExpectOwner(0);
}

TEST_F(SlotMigrationTest, OnlyOwnSlotsAreGivenAndOnlyOnce) {
  SlotSet others;
  others.set(9000);
  EXPECT_NE(Give(others), "");
  ASSERT_EQ(Give(moved_), "");
  EXPECT_NE(Give(moved_), "");
}

}  // namespace
}  // namespace tessera::cluster
