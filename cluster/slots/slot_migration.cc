// Slots that move whole: the change of owner at the end of an atomic slot migration. The keys are there already, and
// writes wait at the giver.
//
//   1. The taker asks, the giver gives (GiveSlots): it serves the slots no more, and its config epoch stays.
//   2. The taker hears the giver's epoch, and claims the slots with a greater one (TakeSlots).
//   3. The giver hears the claim, and loses the slots as to any greater epoch.
//   4. When the giver has answered, and a majority of the primaries as well, the taker serves the slots.
//
// Either may die or be cut off at any point. The taker claims within TakeWithinMs of its question or never. The giver
// waits for longer than that, then asks a majority. If nobody tells it of a claim it serves on, with an epoch greater
// than that of a claim that is still under way, or on the taker's disk. If the giver dies before it has answered, the
// taker waits for the majority's word once it has failed: a replica of the giver may have been elected that knew of no
// claim.
//
// Two shards that replicate synchronously do not rely on these timeouts. They use slot_transfers.h instead.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kTakeWithinMsMax = 1000;
constexpr int kClocksDifferBy = 16;  // one of so many milliseconds
constexpr Millis kClaimSpreadMs = 500;

}  // namespace

Millis Core::Impl::TakeWithinMs() const { return std::min(kTakeWithinMsMax, options.node_timeout_ms); }

Core::Error Core::GiveSlots(Millis now, const SlotSet& slots, std::string_view to, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  NodeView* taker = d.LookupText(to);
  if (!taker || taker == d.me) return fmt::format("ERR Unknown node {}", to);
  SlotTransfers& transfers = d.in_sync.transfers();
  if (const auto recorded = transfers.IsOfferRecorded(slots, *taker)) return *recorded ? "" : std::string(kNotYet);
  if (!IsPrimary(*d.me) || (slots & ~d.me->slots).any() || (slots & InTransit()).any())
    return "ERR Slots are not served by this node.";
  for (const auto& [slot, other] : d.migrating_to.all())
    if (slots.test(slot)) return fmt::format("ERR slot {} is migrating key by key", slot);
  if (!d.state_ok || d.MayBeReplaced()) return "ERR this node has not reached a majority and may have been replaced";
  if (d.manual.end_ms != 0 || d.leaving.state == HandOverState::kUnderWay) return "ERR a replica is taking over";
  if (transfers.AreUsedWith(*taker)) {
    transfers.Offer(slots, *taker);
    return std::string(kNotYet);
  }
  d.gifts.push_back({.taker = taker->id, .slots = slots, .given_ms = now});
  d.map_changed = true;
  return "";
}

Core::Error Core::TakeSlots(Millis now, const SlotSet& slots, std::string_view from, const Grant& grant,
                            Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  NodeView* giver = d.LookupText(from);
  SlotTransfers& transfers = d.in_sync.transfers();
  if ((slots & transfers.Arriving()).any()) return std::string(kNotYet);
  if (d.in_sync.state().on && (slots & ~d.me->slots).none()) return "";
  if (!IsPrimary(*d.me) || !giver || (slots & ~giver->slots).any()) return "ERR the slots have another owner meanwhile";
  const bool offered = transfers.IsOfferedBy(slots, *giver);
  if (!offered && now - grant.asked_ms >= d.TakeWithinMs()) return "ERR the slots were given too late";
  // One claim after the other, and none with an epoch that this node has promised not to raise.
  if (d.claim.since_ms != 0 || !d.gifts.empty()) return std::string(kNotYet);
  // An answer of this very millisecond could not be told from one to the claim.
  if (giver->answered_ms < grant.granted_ms || giver->answered_ms >= now) {
    if (giver->outbound_connected && !giver->ping_sent_ms) d.SendPing(giver->outbound, MessageType::kPing);
    return std::string(kNotYet);
  }
  if (offered) {
    transfers.Accept(slots, *giver);
    return std::string(kNotYet);
  }
  if (transfers.AreUsedWith(*giver)) return "ERR the source's offer of the slots has expired";
  for (size_t slot = FirstSlot(slots); slot < kSlotCount; slot = NextSlot(slots, slot)) {
    d.importing_from.Close(slot);
    d.AssignSlot(static_cast<Slot>(slot), d.me);
  }
  d.Say(Severity::kNotice, "Took {} slots from {} with all their keys", slots.count(), NodeName(*giver));
  d.ClaimAnew(1);
  d.state_check_wanted = true;
  d.claim = {.giver = giver->id, .slots = slots, .since_ms = now};
  d.PingVoters(now);
  return "";
}

SlotSet Core::Unclaimed() const { return impl_->unclaimed & impl_->assigned; }

SlotSet Core::InTransit() const {
  SlotSet slots = impl_->claim.slots | impl_->in_sync.transfers().held();
  for (const Impl::Gift& gift : impl_->gifts) slots |= gift.slots;
  return slots & impl_->me->slots;
}

void Core::Impl::ClaimAnew(Epoch step) {
  current_epoch = MaxEpoch() + step;
  me->config_epoch = current_epoch;
  WantDurableSave();
  BroadcastPong(PongTo::kEverybody);
}

// Whoever has a ping to answer is asked again when it has: only what left later counts.
void Core::Impl::PingVoters(Millis since_ms) {
  for (auto& [id, node] : nodes)
    if (&node != me && Votes(node) && node.outbound_connected && !node.ping_sent_ms && node.answered_ms < since_ms)
      SendPing(node.outbound, MessageType::kPing);
}

bool Core::Impl::MajorityAnsweredSince(Millis instant) const { return Lease() - options.node_timeout_ms >= instant; }

bool Core::Impl::SourceKnowsClaim() {
  NodeView* giver = Lookup(claim.giver);
  if (!giver || giver->answered_ms >= claim.since_ms) return true;
  if (!Failed(*giver)) {
    if (giver->outbound_connected && !giver->ping_sent_ms) SendPing(giver->outbound, MessageType::kPing);
    return false;
  }
  if (MajorityAnsweredSince(giver->fail_since_ms)) return now - giver->fail_since_ms >= kClaimSpreadMs;
  PingVoters(giver->fail_since_ms);
  return false;
}

void Core::Impl::CheckClaim() {
  if (IsPrimary(*me) && (claim.slots & me->slots).any()) {
    if (!MajorityAnsweredSince(claim.since_ms)) return PingVoters(claim.since_ms);
    if (!SourceKnowsClaim() || in_sync.HasRival()) return;
  }
  claim = {};
  map_changed = true;
}

// All that nobody took come back together: while one is on its way the epoch stays.
void Core::Impl::CheckGifts() {
  std::erase_if(gifts, [&](const Gift& gift) { return !IsPrimary(*me) || (gift.slots & me->slots).none(); });
  const auto is_forfeited = [&](Gift& gift) {
    const Millis forfeited_ms = gift.given_ms + TakeWithinMs() + TakeWithinMs() / kClocksDifferBy + 1;
    if (now < forfeited_ms) return false;
    if (!MajorityAnsweredSince(forfeited_ms)) {
      PingVoters(forfeited_ms);
      return false;
    }
    if (gift.answered_ms == 0) gift.answered_ms = now;
    return now - gift.answered_ms >= kClaimSpreadMs;
  };
  if (gifts.empty() || !std::ranges::all_of(gifts, is_forfeited)) return;
  for (const Gift& gift : std::exchange(gifts, {})) {
    const NodeView* taker = Lookup(gift.taker);
    Say(Severity::kWarning, "{} did not take the {} slots it was given: they stay here",
        taker ? NodeName(*taker) : gift.taker.str(), (gift.slots & me->slots).count());
  }
  map_changed = true;
  ClaimAnew(2);
}

// At the end of a turn, and so at every tick.
void Core::Impl::CheckSlotMigration() {
  CheckGifts();
  if (claim.since_ms != 0) CheckClaim();
}

}  // namespace tessera::cluster
