#include "tests/cluster_parts/fixture.h"

namespace tessera::cluster {
namespace {

class SlotsPart : public PartsTest {
 protected:
  SlotsPart() {
    AddPrimary('a', 0, 5);
    AddPrimary('b', 1);
    AddPrimary('c', 2);
  }
};

TEST_F(SlotsPart, ReleasedSlotsReturnOnlyAfterAMajorityHasAnswered) {
  migrations.Release(SlotSet().set(0), Node('b'));
  view.now += 2 * kTimeout;
  EXPECT_EQ(AllOf<decide::Ping>(migrations.Advance(false)).size(), 2);
  Pass(1);
  EXPECT_FALSE(Decides<decide::RaiseConfigEpoch>(migrations.Advance(false)));
  Pass(kTimeout);
  // One step would collide with a claim that the target has saved and not sent.
  EXPECT_EQ(AllOf<decide::RaiseConfigEpoch>(migrations.Advance(false)).at(0).step, 2);
  EXPECT_FALSE(migrations.has_released());
}

TEST_F(SlotsPart, ClaimedSlotsAreServedOnceTheSourceHasAnswered) {
  ++view.now;
  EXPECT_EQ(AllOf<decide::TakeSlots>(migrations.Claim(SlotSet().set(7), Node('b'))).at(0).slots, std::vector<Slot>{7});
  Assign(7, Node('a'));
  Node('c').answered_ms = view.now;
  EXPECT_EQ(AllOf<decide::Ping>(migrations.Advance(false)).at(0).to, &Node('b'));
  Pass(1);
  static_cast<void>(migrations.Advance(/*has_rival=*/true));
  EXPECT_TRUE(migrations.claiming());
  static_cast<void>(migrations.Advance(false));
  EXPECT_FALSE(migrations.claiming());
}

TEST_F(SlotsPart, AnImportIsDefendedUntilItsSourceAgrees) {
  RecentImports imports(view, lease);
  imports.Add(0, IdOf('b'));
  EXPECT_FALSE(imports.Defends(0, Node('c')));
  imports.OnSlotsReported(Node('b'), SlotSet().set(0));
  EXPECT_TRUE(imports.Defends(0, Node('b')));
  imports.OnSlotsReported(Node('b'), {});
  EXPECT_FALSE(imports.Defends(0, Node('b')));
}

TEST_F(SlotsPart, AfterAPartitionOnlyTheSourceItselfCanTakeAnImportBack) {
  RecentImports imports(view, lease);
  imports.Add(0, IdOf('b'));
  Pass(10 * kTimeout);
  lease.set_minority_ms(view.now);
  imports.OnSlotsReported(Node('c'), {});
  EXPECT_FALSE(imports.Defends(0, Node('b')));
  EXPECT_TRUE(imports.AwaitingClaimOf(Node('b')).test(0));
  EXPECT_TRUE(imports.AwaitingClaimOf(Node('c')).none());
  Pass(3 * kTimeout);
  EXPECT_TRUE(imports.AwaitingClaimOf(Node('b')).none());
}

TEST_F(SlotsPart, ACollisionWaitsForAnswersToNewerPings) {
  EpochCollision collision(view, lease);
  Node('b').config_epoch = 5;
  EXPECT_FALSE(collision.ShouldRaiseEpoch(Node('b'), false));
  EXPECT_EQ(collision.AnswersNeededSinceMs(), view.now + 1);
  Pass(1);
  EXPECT_TRUE(collision.ShouldRaiseEpoch(Node('b'), false));
  collision.OnUnknownSuccessor();
  EXPECT_FALSE(collision.ShouldRaiseEpoch(Node('b'), false));
}

TEST_F(SlotsPart, ASuccessorTakesTheSlotsThatItsDeadPrimaryImported) {
  const LateSlots late(view, lease, migrations);
  NodeView& old = AddPrimary('d', 7);
  old.shard_id = IdOf('a');
  view.importing_from.Open(7, &Node('b'));
  const UpdateBody update = {.config_epoch = 1, .node = old.id, .slots = SlotSet().set(7).set(8)};
  old.flags |= kFail;
  EXPECT_FALSE(Decides<decide::TakeSlots>(late.OnUpdate(old, update)));
  Pass(kTimeout + 1);
  EXPECT_EQ(AllOf<decide::TakeSlots>(late.OnUpdate(old, update)).at(0).slots, std::vector<Slot>{7});
}

}  // namespace
}  // namespace tessera::cluster
