#include "cluster/slots/late_slots.h"

namespace tessera::cluster {
namespace {

constexpr Millis kSuccessorCheckMs = 1000;
// The old primary may also hold slots that have gone to other shards since. It stays in its shard until it has
// received those claims, so that it follows its successor when it loses them.
constexpr int kLeaveShardTimeouts = 2;

}  // namespace

void LateSlots::OnPromoted(const NodeView& old_primary) {
  predecessor_ = old_primary.id;
  promoted_at_ = view_.replication.data_offset;
}

// FAIL alone is not enough: it lasts for a while after the node has returned.
bool LateSlots::IsDead(const NodeView& node) const {
  return Failed(node) && view_.now - node.data_received_ms > view_.options.node_timeout_ms;
}

Decisions LateSlots::OnTick() {
  if (view_.now < next_update_ms_) return {};
  next_update_ms_ = view_.now + kSuccessorCheckMs;
  Decisions out;
  for (const NodeView* node : view_.nodes.all()) {
    if (!ServesSlots(*node) || !IsDead(*node)) continue;
    const NodeView* successor = view_.nodes.SuccessorOf(*node);
    if (successor != nullptr && successor->abilities != 0) out.Add(decide::Update{.to = successor, .about = node});
  }
  return out;
}

Decisions LateSlots::OnUpdate(const NodeView& about, const UpdateBody& update) const {
  if (about.shard_id != view_.me().shard_id || !IsPrimary(about) || !IsDead(about)) return {};
  return Take(about, update.config_epoch, update.slots);
}

Decisions LateSlots::OnClaims(const NodeView& sender) const {
  if (sender.id != predecessor_ || sender.shard_id != view_.me().shard_id) return {};
  // In any other state than kRestored it may have served the slots again.
  if (sender.copy.state != CopyState::kRestored || sender.copy.offset > promoted_at_) return {};
  return Take(sender, sender.config_epoch, sender.slots);
}

Decisions LateSlots::Take(const NodeView& old_primary, Epoch epoch, const SlotSet& slots) const {
  const NodeView& me = view_.me();
  if (!ServesSlots(me) || epoch >= me.config_epoch || migrations_.has_released() || lease_.MayBeReplaced()) return {};
  SlotSet taken;
  for (const auto& [slot, source] : view_.importing_from.all()) {
    const NodeView* owner = view_.owner[slot];
    const bool superseded =
        owner != nullptr && owner != &old_primary && !view_.unclaimed.test(slot) && owner->config_epoch >= epoch;
    taken[slot] = slots.test(slot) && !superseded;
  }
  if (taken.none()) return {};
  return {decide::Take(taken),
          Notice("Taking over {} slots that {} imported just before it failed", taken.count(), NodeName(old_primary)),
          decide::Recheck::kState, decide::Save::kDurably, decide::PongToAll{}};
}

Decisions LateSlots::CheckSuccessor(const Circumstances& circumstances) {
  const NodeView& me = view_.me();
  if (view_.loading || !ServesSlots(me)) {
    successor_ = {};
    return {};
  }
  // The search visits every node, so it does not run for every message.
  if (!circumstances.slots_changed && !view_.restart && view_.now < next_check_ms_) return {};
  next_check_ms_ = view_.now + kSuccessorCheckMs;
  const NodeView* found = view_.nodes.SuccessorOf(me);
  if (found != nullptr && found->id != successor_) {
    successor_ = found->id;
    replaced_ms_ = view_.now;
  }
  if (AwaitsSuccessor()) return {decide::Ping{view_.nodes.Find(successor_)}};
  if (found == nullptr || circumstances.successor_will_claim) return {};
  // Listed voters grant one lease per shard, so there this node cannot serve before it has left. With synchronous
  // replication it waits all the same, because its successor needs it as a replica.
  if ((!view_.rule().grants_leases || circumstances.synchronous) &&
      (view_.now - replaced_ms_ <= view_.options.node_timeout_ms * kLeaveShardTimeouts || lease_.MayBeReplaced()))
    return {};
  return {Warning("This node keeps {} slots that its successor {} did not take over, and forms a shard of its own",
                  me.slot_count, NodeName(*found)),
          decide::LeaveShard{}, decide::Save::kDurably};
}

bool LateSlots::AwaitsSuccessor() const {
  const NodeView* successor = view_.restart ? view_.nodes.Find(successor_) : nullptr;
  return successor != nullptr && successor->answered_ms <= replaced_ms_ && !successor->is(kPfail | kFail) &&
         view_.now - replaced_ms_ <= view_.options.node_timeout_ms;
}

}  // namespace tessera::cluster
