#include "cluster/saving/held_effects.h"

#include <algorithm>

#include "tests/cluster/bench.h"

namespace tessera::cluster {
namespace {

constexpr Millis kSlowMs = 200;  // for a node timeout of one second

// Primary a, whose saves end when the test says so.
class HeldEffectsTest : public ::testing::Test {
 protected:
  HeldEffectsTest() : b(SixNodes('a')) {
    b.Settle();
    held.emplace(*b.core);
  }

  Effects Deliver(const Message& message) { return held->Add(b.now, b.Deliver(message)); }
  Effects Wait(Millis duration) { return held->OnTick(b.now += duration); }
  Effects EndSaves() {
    Effects all;
    while (held->saving()) std::ranges::move(held->OnSaved(b.now), std::back_inserter(all));
    return all;
  }
  Effects BumpEpoch() {
    std::string reply;
    Effects effects;
    EXPECT_FALSE(b.core->BumpEpoch(b.now, reply, effects));
    return held->Add(b.now, std::move(effects));
  }
  Effects AskForVote() {
    held->Add(b.now, b.DeclareFailed('b', 'c'));
    Message request = b.From('e', MessageType::kFailoverAuthRequest);
    ++request.header.current_epoch;
    return Deliver(request);
  }

  Bench b;
  std::optional<HeldEffects> held;
};

TEST_F(HeldEffectsTest, HoldsNothingWithoutASave) {
  EXPECT_EQ(b.SentOf(Deliver(b.From('b')), MessageType::kPong).size(), 1U);
  EXPECT_FALSE(held->saving());
}

TEST_F(HeldEffectsTest, AVoteWaitsForItsSaveHoweverLongThatTakes) {
  const Effects asked = AskForVote();
  EXPECT_TRUE(Has<SaveState>(asked));
  EXPECT_FALSE(Has<Send>(asked));
  for (int i = 0; i < 20; ++i) EXPECT_TRUE(b.SentOf(Wait(kSlowMs), MessageType::kFailoverAuthAck).empty());
  EXPECT_EQ(b.SentOf(EndSaves(), MessageType::kFailoverAuthAck).size(), 1U);
}

TEST_F(HeldEffectsTest, AStandInDoesNotClaimASlotThatWasGivenAwayBefore) {
  Effects effects;
  ASSERT_FALSE(b.core->SetSlotNode(b.now, 7, IdText('c'), 0, effects));
  held->Add(b.now, std::move(effects));
  ASSERT_FALSE(held->saving());
  AskForVote();
  const auto pongs = b.SentOf(Wait(kSlowMs), MessageType::kPong);
  ASSERT_FALSE(pongs.empty());
  for (const auto& pong : pongs) EXPECT_FALSE(pong.message.header.slots.test(7));
}

TEST_F(HeldEffectsTest, ASlowSaveLetsPongsLeaveWithTheSavedEpoch) {
  AskForVote();
  EXPECT_FALSE(Has<Send>(Deliver(b.From('c'))));
  const auto pongs = b.SentOf(Wait(kSlowMs), MessageType::kPong);
  ASSERT_FALSE(pongs.empty());
  for (const auto& pong : pongs) {
    EXPECT_EQ(pong.message.header.current_epoch, 10U);
    EXPECT_TRUE(pong.message.header.copy.saving);
  }
  EXPECT_EQ(b.SentOf(Deliver(b.From('c')), MessageType::kPong).size(), 1U);
}

TEST_F(HeldEffectsTest, AnUnsavedClaimIsAnnouncedOnlyAfterItsSave) {
  BumpEpoch();
  const auto stand_ins = b.SentOf(Wait(kSlowMs), MessageType::kPong);
  ASSERT_FALSE(stand_ins.empty());
  for (const auto& pong : stand_ins) EXPECT_EQ(pong.message.header.config_epoch, 1U);
  const auto pongs = b.SentOf(EndSaves(), MessageType::kPong);
  ASSERT_FALSE(pongs.empty());
  EXPECT_EQ(pongs.back().message.header.config_epoch, 11U);
}

TEST_F(HeldEffectsTest, OnlyAHealthyPrimaryThatUnderstandsItGetsAProvisionalPong) {
  const auto provisional_pongs = [this](char sender, uint16_t abilities) {
    Message ping = b.From(sender);
    ping.header.abilities = abilities;
    EXPECT_TRUE(b.SentOf(Deliver(ping), MessageType::kPong).empty());
    return std::ranges::count_if(b.SentOf(Wait(kSlowMs), MessageType::kPong),
                                 [](const auto& pong) { return pong.message.header.provisional; });
  };
  BumpEpoch();
  EXPECT_EQ(provisional_pongs('b', kReadsProvisional), 1);
  EXPECT_EQ(provisional_pongs('c', kVotesAgain), 0);
  held->Add(b.now, b.DeclareFailed('b', 'c'));
  EXPECT_EQ(provisional_pongs('b', kReadsProvisional), 0);
}

TEST_F(HeldEffectsTest, APrimaryThatClaimsALostSlotGetsNoProvisionalPong) {
  BumpEpoch();
  Message ping = b.From('b');
  ping.header.abilities = kReadsProvisional;
  ping.header.slots.set(16383);  // c owns it, with a greater epoch
  Deliver(ping);
  for (const auto& pong : b.SentOf(Wait(kSlowMs), MessageType::kPong)) EXPECT_FALSE(pong.message.header.provisional);
  EXPECT_EQ(b.SentOf(EndSaves(), MessageType::kUpdate).size(), 1U);
}

TEST_F(HeldEffectsTest, RequestsDuringASaveShareTheNextOne) {
  for (int i = 0; i < 5; ++i) EXPECT_EQ(Has<SaveState>(held->Add(b.now, {SaveState{.must_sync = true}})), i == 0);
  EXPECT_EQ(held->last_requested(), 2U);
  EXPECT_TRUE(Has<SaveState>(held->OnSaved(b.now)));
  EXPECT_FALSE(Has<SaveState>(held->OnSaved(b.now)));
  EXPECT_FALSE(held->saving());
}

TEST_F(HeldEffectsTest, KeysAreDroppedOnlyAfterTheSave) {
  const Effects now = held->Add(b.now, {SaveState{.must_sync = true}, DropKeysInSlots{Slots(0, 9)}});
  EXPECT_FALSE(Has<DropKeysInSlots>(now));
  EXPECT_FALSE(Has<DropKeysInSlots>(Wait(2 * HeldEffects::kHungMs)));
  EXPECT_TRUE(held->holds_change_of_data());
  EXPECT_TRUE(Has<DropKeysInSlots>(EndSaves()));
  EXPECT_FALSE(held->holds_change_of_data());
}

}  // namespace
}  // namespace tessera::cluster
