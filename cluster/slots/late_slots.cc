#include "cluster/slots/late_slots.h"

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kSuccessorCheckMs = 1000;
// The old primary may also hold slots that have gone to other shards since. It stays in its shard until it has
// received those claims, so that it follows its successor when it loses them.
constexpr int kLeaveShardTimeouts = 2;

}  // namespace

void LateSlots::OnPromoted(const NodeView& old_primary) {
  predecessor_ = old_primary.id;
  promoted_at_ = d_.replication.data_offset;
}

// FAIL alone is not enough: it lasts for a while after the node has returned.
bool LateSlots::IsDead(const NodeView& node) const {
  return Failed(node) && d_.now - node.data_received_ms > d_.options.node_timeout_ms;
}

void LateSlots::OnTick() {
  if (d_.now < next_update_ms_) return;
  next_update_ms_ = d_.now + kSuccessorCheckMs;
  for (NodeView* node : d_.AllNodes()) {
    if (!ServesSlots(*node) || !IsDead(*node)) continue;
    NodeView* successor = d_.SuccessorOf(*node);
    if (successor != nullptr && successor->abilities != 0) d_.SendUpdate(successor, node);
  }
}

void LateSlots::OnUpdate(const NodeView& about, const UpdateBody& update) {
  if (about.shard_id == d_.me->shard_id && IsPrimary(about) && IsDead(about))
    Take(about, update.config_epoch, update.slots);
}

void LateSlots::OnClaims(const NodeView& sender) {
  if (sender.id != predecessor_ || sender.shard_id != d_.me->shard_id) return;
  // In any other state than kRestored it may have served the slots again.
  if (sender.copy.state == CopyState::kRestored && sender.copy.offset <= promoted_at_)
    Take(sender, sender.config_epoch, sender.slots);
}

void LateSlots::Take(const NodeView& old_primary, Epoch epoch, const SlotSet& slots) {
  if (!ServesSlots(*d_.me) || epoch >= d_.me->config_epoch || !d_.gifts.empty() || d_.MayBeReplaced()) return;
  int taken = 0;
  const OpenSlots importing = d_.importing_from;
  for (const auto& [slot, giver] : importing.all()) {
    const NodeView* owner = d_.owner[slot];
    const bool superseded =
        owner != nullptr && owner != &old_primary && !d_.unclaimed.test(slot) && owner->config_epoch >= epoch;
    if (!slots.test(slot) || superseded) continue;
    d_.AssignSlot(static_cast<Slot>(slot), d_.me);
    d_.importing_from.Close(slot);
    ++taken;
  }
  if (taken == 0) return;
  d_.Say(Severity::kNotice, "Taking over {} slots that {} imported just before it failed", taken,
         NodeName(old_primary));
  d_.state_check_wanted = true;
  d_.WantDurableSave();
  d_.BroadcastPong(Core::Impl::PongTo::kEverybody);
}

void LateSlots::OnEndOfTurn() {
  if (d_.loading || !ServesSlots(*d_.me)) {
    successor_ = {};
    return;
  }
  // The search visits every node, so it does not run for every message.
  if (!d_.map_changed && !d_.restart && d_.now < next_check_ms_) return;
  next_check_ms_ = d_.now + kSuccessorCheckMs;
  const NodeView* found = d_.SuccessorOf(*d_.me);
  if (found != nullptr && found->id != successor_) {
    successor_ = found->id;
    replaced_ms_ = d_.now;
  }
  if (const NodeView* successor = d_.Lookup(successor_);
      AwaitsSuccessor() && successor->outbound_connected && successor->ping_sent_ms == 0)
    d_.SendPing(successor->outbound, MessageType::kPing);
  if (found == nullptr || AwaitsSuccessor() || d_.in_sync.transfers().SuccessorWillClaim()) return;
  // Listed voters grant one lease per shard, so there this node cannot serve before it has left. With synchronous
  // replication it waits all the same, because its successor needs it as a replica.
  if ((!d_.electorate.voters().listed() || d_.in_sync.state().on) &&
      (d_.now - replaced_ms_ <= d_.options.node_timeout_ms * kLeaveShardTimeouts || d_.MayBeReplaced()))
    return;
  d_.Say(Severity::kWarning,
         "This node keeps {} slots that its successor {} did not take over, and forms a shard of its own",
         d_.me->slot_count, NodeName(*found));
  d_.SetShard(d_.me, d_.RandomId());
  d_.WantDurableSave();
}

bool LateSlots::AwaitsSuccessor() const {
  const NodeView* successor = d_.restart ? d_.Lookup(successor_) : nullptr;
  return successor != nullptr && successor->answered_ms <= replaced_ms_ && !successor->is(kPfail | kFail) &&
         d_.now - replaced_ms_ <= d_.options.node_timeout_ms;
}

}  // namespace tessera::cluster
