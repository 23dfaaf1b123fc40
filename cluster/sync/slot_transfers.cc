#include "cluster/sync/slot_transfers.h"

#include <algorithm>
#include <utility>

#include "cluster/base/invariant.h"
#include "cluster/bus/message.h"

namespace tessera::cluster {
namespace {

SlotSet SlotsAtStep(const std::vector<SlotTransfer>& transfers, SlotTransfer::Step step) {
  SlotSet slots;
  for (const SlotTransfer& transfer : transfers)
    if (transfer.step == step) slots |= transfer.slots;
  return slots;
}

}  // namespace

SlotSet AcceptedSlots(const InSyncRecord& record) {
  return SlotsAtStep(record.transfers, SlotTransfer::Step::kAccepted);
}

SlotSet SlotTransfers::Own(Step step) const { return SlotsAtStep(own_, step); }

std::vector<SlotTransfers::Foreign> SlotTransfers::ForeignTransfers(Step step) const {
  std::vector<Foreign> found;
  for (const auto& [id, record] : records_.all()) {
    if (record.transfers.empty() || record.shard == view_.me().shard_id || records_.PrimaryOf(record.shard) != &record)
      continue;
    for (const SlotTransfer& transfer : record.transfers)
      if (transfer.step == step) found.push_back({&record, &transfer});
  }
  return found;
}

bool SlotTransfers::AreUsedWith(const NodeView& other) const {
  const InSyncRecord* record = records_.Find(other.id);
  return record != nullptr && record->on && AreUsed();
}

// ---- the source ----

Decisions SlotTransfers::Offer(const SlotSet& slots, const NodeView& target) {
  own_.push_back({Step::kOffered, random_() | 1, records_.Find(target.id)->shard, slots});
  return {Notice("Offering {} slots to {}", slots.count(), NodeName(target))};
}

std::optional<bool> SlotTransfers::IsOfferRecorded(const SlotSet& slots, const NodeView& target) const {
  const InSyncRecord* record = records_.Find(target.id);
  for (const SlotTransfer& transfer : own_)
    if (transfer.step == Step::kOffered && transfer.slots == slots && record != nullptr &&
        transfer.shard == record->shard)
      return recorded_offers_.contains(transfer.offer);
  return std::nullopt;
}

// An offer to a shard that no longer exists counts as declined.
bool SlotTransfers::IsDeclined(const SlotTransfer& offer) const {
  return std::ranges::any_of(ForeignTransfers(Step::kDeclined),
                             [&](const Foreign& other) { return other.transfer->offer == offer.offer; }) ||
         std::ranges::none_of(records_.all(), [&](const auto& entry) { return entry.second.shard == offer.shard; });
}

void SlotTransfers::EndOffers(Decisions& out) {
  for (SlotTransfer& transfer : own_) {
    if (transfer.step != Step::kOffered) continue;
    transfer.slots &= view_.me().slots;
    if (transfer.slots.any() && IsDeclined(transfer)) {
      out.Add(Warning("Shard {} did not take the {} slots it was offered: they stay here", transfer.shard.view(),
                      transfer.slots.count()));
      transfer.slots.reset();
    }
    if (transfer.slots.any()) continue;
    recorded_offers_.erase(transfer.offer);
    warned_offers_.erase(transfer.offer);
  }
}

// A successor of a key-by-key source may have replicated the end of the move, and not have received the target's claim.
void SlotTransfers::RefreshHeld(Decisions& out) {
  SlotSet held;
  for (const Foreign& other : ForeignTransfers(Step::kAccepted)) held |= other.transfer->slots;
  if (held.any()) held &= view_.me().slots & ~claimed_;
  for (const auto& [slot, target] : view_.migrating_to.all()) held.reset(slot);
  if (!own_.empty()) held |= Own(Step::kOffered);
  if (held == held_) return;
  held_ = held;
  out.Add(decide::Recheck::kRouting);
}

// ---- the target ----

std::vector<SlotTransfers::Foreign> SlotTransfers::OffersToThisShard() const {
  std::vector<Foreign> offers = ForeignTransfers(Step::kOffered);
  std::erase_if(offers, [this](const Foreign& offer) { return offer.transfer->shard != view_.me().shard_id; });
  return offers;
}

bool SlotTransfers::HasDeclined(uint64_t offer) const {
  return std::ranges::any_of(own_,
                             [&](const SlotTransfer& t) { return t.step == Step::kDeclined && t.offer == offer; });
}

bool SlotTransfers::IsOfferedBy(const SlotSet& slots, const NodeView& source) const {
  return std::ranges::any_of(OffersToThisShard(), [&](const Foreign& offer) {
    return offer.record->node == source.id && offer.transfer->slots == slots && !HasDeclined(offer.transfer->offer);
  });
}

SlotSet SlotTransfers::Offered() const {
  SlotSet slots;
  for (const Foreign& offer : OffersToThisShard()) slots |= offer.transfer->slots;
  return slots;
}

// One entry for each source keeps the record short while thousands of slots move key by key.
void SlotTransfers::Accept(const SlotSet& slots, const NodeView& source) {
  for (auto& [id, known] : known_to_) known &= ~slots;
  for (SlotTransfer& transfer : own_) {
    if (transfer.step != Step::kAccepted || transfer.shard != source.shard_id) continue;
    transfer.slots |= slots;
    return;
  }
  own_.push_back({Step::kAccepted, 0, source.shard_id, slots});
}

SlotSet SlotTransfers::Arriving() const { return own_.empty() ? SlotSet() : Own(Step::kAccepted) & ~view_.me().slots; }

// No rule depends on this timeout. It only decides how long a slow grant is waited for.
void SlotTransfers::DeclineExpiredOffers(bool may_decline) {
  const std::map<uint64_t, Millis> seen_before = std::exchange(offer_seen_ms_, {});
  for (const auto& [record, offer] : OffersToThisShard()) {
    const auto seen = seen_before.find(offer->offer);
    const Millis seen_ms = offer_seen_ms_[offer->offer] = seen != seen_before.end() ? seen->second : view_.now;
    if (!may_decline || view_.now - seen_ms < 2 * ClaimWithinMs(view_.options) || HasDeclined(offer->offer)) continue;
    // If the slots have moved, the source only has to receive their owner's claim.
    const NodeView* owner = offer->slots.any() ? view_.owner[FirstSlot(offer->slots)] : nullptr;
    if ((offer->slots & Own(Step::kAccepted)).none() && owner != nullptr && owner->id == record->node)
      own_.push_back({Step::kDeclined, offer->offer, record->shard, offer->slots});
  }
  std::erase_if(own_, [this](const SlotTransfer& transfer) {
    return transfer.step == Step::kDeclined && !offer_seen_ms_.contains(transfer.offer);
  });
}

bool SlotTransfers::Defends(Slot slot, const NodeView& claimant) const {
  if (!claimed_.test(slot) || claimant.shard_id == view_.me().shard_id) return false;
  if (const auto known = known_to_.find(claimant.id); known != known_to_.end() && known->second.test(slot))
    return false;
  if (const NodeView* target = view_.migrating_to[slot]; target != nullptr && target->shard_id == claimant.shard_id)
    return false;
  // A successor of this node has passed the slot on.
  const auto took_it_from_here = [&](const SlotTransfer& transfer) {
    return transfer.step == Step::kAccepted && transfer.shard == view_.me().shard_id && transfer.slots.test(slot);
  };
  if (const InSyncRecord* record = records_.Find(claimant.id);
      record != nullptr && std::ranges::any_of(record->transfers, took_it_from_here))
    return false;
  const auto is_offered = [&](const SlotTransfer& transfer) {
    return transfer.step == Step::kOffered && transfer.shard == claimant.shard_id && transfer.slots.test(slot);
  };
  return !migrations_.IsReleasedTo(slot, claimant.id) && std::ranges::none_of(own_, is_offered);
}

void SlotTransfers::OnSlotsReported(const NodeView& sender, const SlotSet& slots) {
  if (claimed_.none()) return;
  SlotSet& known = known_to_[sender.id];
  if (sender.shard_id == view_.me().shard_id)
    known = sender.primary == view_.me().id ? claimed_ & slots : SlotSet();
  else if (IsReplica(sender))
    known = claimed_ & ~slots;
  else
    known |= claimed_ & ~slots;
}

// The claimed slots of which `node` has not reported the new owner yet.
SlotSet SlotTransfers::UnknownTo(const NodeView& node) const {
  SlotSet slots;
  if (&node == &view_.me()) return slots;
  if (node.shard_id == view_.me().shard_id) slots = claimed_;
  for (const SlotTransfer& transfer : own_)
    if (transfer.step == Step::kAccepted && transfer.shard == node.shard_id) slots |= transfer.slots & claimed_;
  if (const auto known = known_to_.find(node.id); known != known_to_.end()) slots &= ~known->second;
  return slots;
}

void SlotTransfers::EndAcceptances() {
  // A successor must not claim slots that have moved on.
  SlotSet ended = (claimed_ & ~view_.me().slots) | Own(Step::kOffered);
  const SlotSet accepted = Own(Step::kAccepted);
  for (const auto& [slot, target] : view_.migrating_to.all()) {
    ended.set(slot);
    delays_commits_ |= accepted.test(slot) || unrecorded_.test(slot);
  }
  ended |= migrations_.Released();
  claimed_ = (claimed_ | accepted) & view_.me().slots;
  for (SlotTransfer& transfer : own_)
    if (transfer.step == Step::kAccepted) transfer.slots &= ~ended;
}

bool SlotTransfers::SuccessorWillClaim() const {
  const InSyncRecord* latest = records_.PrimaryOf(view_.me().shard_id);
  return latest != nullptr && latest->node != view_.me().id && (AcceptedSlots(*latest) & view_.me().slots).any();
}

// ---- this node's record ----

void SlotTransfers::Reset(const std::vector<SlotTransfer>& transfers) {
  own_ = transfers;
  recorded_offers_.clear();
  warned_offers_.clear();
  unrecorded_.reset();
  known_to_.clear();
  claimed_.reset();
  held_.reset();
  delays_commits_ = false;
}

// The old shard goes on with what it has accepted, or declines it.
void SlotTransfers::OnShardLeft() {
  std::erase_if(own_, [](const SlotTransfer& transfer) { return transfer.step != Step::kOffered; });
  claimed_.reset();
}

Decisions SlotTransfers::Advance(bool may_decline) {
  Decisions out;
  if (!own_.empty() || unrecorded_.any()) {
    EndAcceptances();
    EndOffers(out);
    std::erase_if(own_, [](const SlotTransfer& transfer) { return transfer.slots.none(); });
  }
  DeclineExpiredOffers(may_decline);
  RefreshHeld(out);
  return out;
}

bool SlotTransfers::AwaitsVoters() const {
  return delays_commits_ || unrecorded_.any() || std::ranges::any_of(own_, [this](const SlotTransfer& transfer) {
           if (transfer.step == Step::kOffered) return !recorded_offers_.contains(transfer.offer);
           return transfer.step == Step::kAccepted && (transfer.slots & ~view_.me().slots).any();
         });
}

Decisions SlotTransfers::OnRecorded() {
  // Rule 6 of in_sync.h: only published steps take effect, and the source no longer serves the slots that it grants.
  const InSyncRecord* record = records_.Find(view_.me().id);
  CLUSTER_INVARIANT(record != nullptr && record->transfers == own_);
  CLUSTER_INVARIANT((Own(Step::kOffered) & ~held_).none());
  delays_commits_ = false;
  unrecorded_.reset();
  for (const SlotTransfer& transfer : own_)
    if (transfer.step == Step::kOffered) recorded_offers_.insert(transfer.offer);
  const SlotSet slots = Arriving();
  if (slots.none() || migrations_.has_released()) return {};
  claimed_ |= slots;
  return {decide::Take(slots),
          Notice("The voters have recorded that this shard takes {} slots. Claiming them", slots.count()),
          decide::RaiseConfigEpoch{1}, decide::UpdateStateNow{}};
}

Decisions SlotTransfers::OnTick() {
  if (!IsPrimary(view_.me())) return {};
  Decisions out;
  // A successor without slots sends no claim, so the marks are updated from its record.
  for (const auto& [slot, target] : view_.migrating_to.all()) {
    const InSyncRecord* record = target->slot_count == 0 ? records_.Find(target->id) : nullptr;
    const InSyncRecord* next = record != nullptr && record->is_primary() ? records_.SuccessorOf(*record) : nullptr;
    if (const NodeView* successor = next != nullptr ? view_.nodes.Find(next->node) : nullptr)
      out.Add(decide::PassMarksOn{target, successor});
  }
  for (const SlotTransfer& transfer : own_) {
    const InSyncRecord* record = transfer.step == Step::kOffered ? records_.PrimaryOf(transfer.shard) : nullptr;
    const NodeView* target = record != nullptr ? view_.nodes.Find(record->node) : nullptr;
    if (target == nullptr || !Failed(*target) || !warned_offers_.insert(transfer.offer).second) continue;
    out.Add(
        Warning("{} slots are not served until {} returns or is replaced, because it may have taken them. If its whole "
                "shard is gone for good, remove the shard's nodes with CLUSTER FORGET",
                transfer.slots.count(), NodeName(*target)));
  }
  if (claimed_.none()) {
    known_to_.clear();
    return out;
  }
  SlotSet unknown = Offered();
  for (const NodeView* node : view_.nodes.all()) {
    const SlotSet slots = UnknownTo(*node);
    unknown |= slots;
    if (slots.any()) out.Add(decide::Ping{node});
  }
  // Slots that are moving on have left the record, and are defended until they are gone.
  const SlotSet settled = claimed_ & Own(Step::kAccepted) & ~unknown;
  for (SlotTransfer& transfer : own_)
    if (transfer.step == Step::kAccepted) transfer.slots &= ~settled;
  claimed_ &= view_.me().slots & ~settled;
  unrecorded_ |= settled;
  return out;
}

}  // namespace tessera::cluster
