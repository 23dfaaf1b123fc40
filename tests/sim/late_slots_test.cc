// A primary takes a slot by key-by-key migration and fails before its replica learns of it (late_slots.h).
#include "tests/sim/scenario.h"

namespace tessera::sim {
namespace {

class LateSlot : public Scenario {
 protected:
  static constexpr int kSource = 0, kTarget = 1, kSuccessor = 4;

  // Returns when the successor is elected. `replicated`: it has received the slot's keys.
  void MoveAndFail(bool replicated) {
    World& w = Cluster();
    w.mutable_config().log_sync = 1;
    ASSERT_EQ(w.BumpEpoch(kTarget), "");  // so that the move does not change its epoch
    w.Run(kTimeout);
    slot_ = w.tracked_slots()[0];
    ASSERT_TRUE(w.RunUntil(30 * kTimeout, [&] { return w.server(kSource).data.contains(slot_); }));
    value_ = w.server(kSource).data.at(slot_).all().front();
    if (!replicated) w.HoldReplication(kSuccessor, 2 * kTimeout, 0);
    w.Reshard({slot_}, kSource, kTarget, /*steps_max=*/3);
    w.Run(kTimeout / 2);
    ASSERT_EQ(HasKey(kSuccessor), replicated);
    const cluster::SlotMark mark = {.kind = cluster::SlotMark::Kind::kImporting, .node = w.core(kSource).self()};
    w.Admin(kSuccessor, [&](Core& c, Millis at, Effects& e) { return c.CopyPrimaryMark(at, slot_, mark, e), ""; });

    for (int n = 0; n < w.size(); ++n)
      if (n != kSource) w.Block(kTarget, n);
    const NodeId target = w.core(kTarget).self();
    ASSERT_EQ(
        w.Admin(kTarget, [&](Core& c, Millis at, Effects& e) { return c.SetSlotNode(at, slot_, target.view(), 1, e); }),
        "");
    ASSERT_TRUE(w.RunUntil(kTimeout / 2, [&] { return w.core(kSource).OwnerOf(slot_)->id == target; }));
    w.Crash(kTarget, World::Death::kPower);
    for (int ms = 0; ms < 10 * kTimeout && !OwnsSlots(kSuccessor); ++ms) w.Run(1);
    ASSERT_TRUE(OwnsSlots(kSuccessor));
    ASSERT_FALSE(w.core(kSuccessor).me().slots.test(slot_));
  }

  bool HasKey(int n) {
    const auto& data = world_->server(n).data;
    return data.contains(slot_) && data.at(slot_).Has(value_);
  }

  Slot slot_ = 0;
  uint64_t value_ = 0;
};

TEST_F(LateSlot, GoesToTheSuccessorWhileTheOldPrimaryIsDown) {
  ASSERT_NO_FATAL_FAILURE(MoveAndFail(/*replicated=*/true));
  World& w = *world_;
  ASSERT_TRUE(w.RunUntil(3 * kTimeout, [&] { return w.core(kSuccessor).me().slots.test(slot_); }));
  EXPECT_TRUE(w.RunUntil(3 * kTimeout, [&] { return w.core(kSource).ok(); }));
  w.Heal();
  ASSERT_TRUE(Agreement());
  EXPECT_TRUE(HasKey(kSuccessor));
  EXPECT_EQ(w.core(kTarget).me().primary, w.core(kSuccessor).self());
}

TEST_F(LateSlot, GoesToTheSuccessorIfTheOldPrimaryHasLostItsData) {
  ASSERT_NO_FATAL_FAILURE(MoveAndFail(/*replicated=*/true));
  World& w = *world_;
  w.LoseData(kTarget);
  w.Heal();
  ASSERT_TRUE(Agreement());
  EXPECT_TRUE(w.core(kSuccessor).me().slots.test(slot_));
  EXPECT_TRUE(HasKey(kSuccessor));
  EXPECT_EQ(w.core(kSuccessor).ImportingFrom(slot_), nullptr);
  EXPECT_EQ(w.core(kTarget).me().primary, w.core(kSuccessor).self());
}

TEST_F(LateSlot, StaysWithTheOldPrimaryIfItHasMoreData) {
  ASSERT_NO_FATAL_FAILURE(MoveAndFail(/*replicated=*/false));
  World& w = *world_;
  w.Heal();
  ASSERT_TRUE(Agreement());
  w.Run(4 * kTimeout);
  EXPECT_TRUE(w.core(kTarget).me().slots.test(slot_));
  EXPECT_TRUE(HasKey(kTarget));
  EXPECT_NE(w.core(kTarget).me().shard_id, w.core(kSuccessor).me().shard_id);
  EXPECT_TRUE(Agreement());
}

}  // namespace
}  // namespace tessera::sim
