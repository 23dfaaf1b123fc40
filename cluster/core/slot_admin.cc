// CLUSTER subcommands about slots: assigning them, and the marks of a slot on its way. Error texts are Redis's.
#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr const char* kOnlyPrimaries = "ERR Please use SETSLOT only with masters.";
constexpr const char* kTargetIsReplica = "ERR Target node is not a master";
constexpr const char* kTargetIsMyself = "ERR Target node is myself";

}  // namespace

Error Core::AddSlots(Millis now, const SlotSet& slots, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  const SlotSet busy = slots & d.assigned;
  if (busy.any()) return fmt::format("ERR Slot {} is already busy", FirstSlot(busy));
  if (d.assigned.none() && d.nodes.size() == 1) d.first_slots_ms = now;
  for (size_t slot = FirstSlot(slots); slot < kSlotCount; slot = NextSlot(slots, slot)) {
    d.importing_from.Close(slot);  // now the real owner
    d.AssignSlot(static_cast<Slot>(slot), &d.me());
  }
  d.state_check_wanted = true;
  d.WantDurableSave();
  return {};
}

Error Core::DelSlots(Millis now, const SlotSet& slots, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  const SlotSet free = slots & ~d.assigned;
  if (free.any()) return fmt::format("ERR Slot {} is already unassigned", FirstSlot(free));
  for (size_t slot = FirstSlot(slots); slot < kSlotCount; slot = NextSlot(slots, slot)) {
    if (d.owner[slot] == &d.me()) d.migrating_to.Close(slot);
    d.UnassignSlot(static_cast<Slot>(slot));
  }
  d.state_check_wanted = true;
  d.WantSave();
  return {};
}

Error Core::FlushSlots(Millis now, bool dataset_empty, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  if (!dataset_empty) return "ERR DB must be empty to perform CLUSTER FLUSHSLOTS.";
  d.UnassignSlotsOf(&d.me());
  d.state_check_wanted = true;
  d.WantSave();
  return {};
}

Error Core::SetSlotMigrating(Millis now, Slot slot, std::string_view to, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  if (IsReplica(d.me())) return kOnlyPrimaries;
  if (d.owner[slot] != &d.me()) return fmt::format("ERR I'm not the owner of hash slot {}", slot);
  NodeView* node = d.FindNamed(to);
  if (!node) return fmt::format("ERR I don't know about node {}", to);
  if (IsReplica(*node)) return kTargetIsReplica;
  if (node == &d.me()) return kTargetIsMyself;
  // Writes on the target will depend on this mark, so it needs as many copies as a write.
  if (in_sync().on && !in_sync().may_write) return "CLUSTERDOWN This primary does not accept writes at the moment";
  d.migrating_to.Open(slot, node);
  d.recent_imports.Remove(slot);
  d.state_check_wanted = d.map_changed = true;
  d.WantSaveOfMarks();
  return {};
}

Error Core::SetSlotImporting(Millis now, Slot slot, std::string_view from, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  if (IsReplica(d.me())) return kOnlyPrimaries;
  if (d.owner[slot] == &d.me()) return fmt::format("ERR I'm already the owner of hash slot {}", slot);
  NodeView* node = d.FindNamed(from);
  if (!node) return fmt::format("ERR I don't know about node {}", from);
  if (IsReplica(*node)) return kTargetIsReplica;
  if (node == &d.me()) return kTargetIsMyself;
  d.importing_from.Open(slot, node);
  d.emptied.reset(slot);
  d.state_check_wanted = d.map_changed = true;
  d.WantSaveOfMarks();
  return {};
}

Error Core::SetSlotStable(Millis now, Slot slot, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  if (IsReplica(d.me())) return kOnlyPrimaries;
  d.importing_from.Close(slot);
  d.migrating_to.Close(slot);
  d.state_check_wanted = d.map_changed = true;
  d.WantSaveOfMarks();
  return {};
}

bool Core::IgnoresNewOwner(std::string_view owner) const {
  const NodeView* node = Find(owner);
  return IsReplica(me()) && impl_->gave_last_slot && node != nullptr && IsPrimary(*node);
}

Error Core::SetSlotNode(Millis now, Slot slot, std::string_view owner, size_t keys_in_slot, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->SetSlotNode(slot, owner, keys_in_slot);
}

Error Core::Impl::SetSlotNode(Slot slot, std::string_view id, size_t keys_in_slot) {
  if (IsReplica(me())) return kOnlyPrimaries;
  NodeView* node = FindNamed(id);
  if (!node) return fmt::format("ERR Unknown node {}", id);
  if (IsReplica(*node)) return kTargetIsReplica;
  if (node == &me() && migrations.has_released()) return "TRYAGAIN slots of this node are changing their owner";
  const bool was_mine = owner[slot] == &me();
  // Whom this node has just replaced may not know yet, nor whoever gives the order: the slot would be nobody's.
  if (was_mine && voter.HasJustReplaced(node->id)) return kTargetIsReplica;
  if (was_mine && node != &me() && keys_in_slot)
    return fmt::format("ERR Can't assign hashslot {} to a different node while I still hold keys for this hash slot.",
                       slot);
  if (const NodeView* giver = importing_from[slot];
      node == &me() && giver != nullptr && giver->shard_id != me().shard_id && in_sync.transfers().AreUsed()) {
    in_sync.transfers().Accept(SlotSet().set(slot), *giver);
    return {};
  }
  if (keys_in_slot == 0) migrating_to.Close(slot);
  if (was_mine && node != &me()) emptied.set(slot);
  if (node == &me() && importing_from[slot]) recent_imports.NoteReplicasOfOwner(slot);
  AssignSlot(slot, node);
  state_check_wanted = true;
  // The giver lets go as soon as it hears of our claim, so a power loss must not take the claim back.
  if (node == &me())
    WantDurableSaveOfMovedSlot();
  else
    WantSave();
  if (was_mine && node != &me()) ReportGivenSlots(*node, SlotSet().set(slot));
  if (was_mine && node != &me() && me().slot_count == 0 && options.allow_replica_migration) {
    Say(Severity::kNotice, "The last slot was given to {}. Becoming its replica", NodeName(*node));
    BecomeReplicaOf(node);
    return {};
  }
  if (node == &me() && importing_from[slot]) {
    // Moved by hand, without an election: a new epoch makes the others believe it.
    recent_imports.Add(slot, importing_from[slot]->id);
    importing_from.Close(slot);
    if (BumpConfigEpoch()) Say(Severity::kNotice, "configEpoch updated after importing slot {}", slot);
    BroadcastPong(PongTo::kEverybody);
  }
  return {};
}

// If only the source gets SETSLOT NODE, the two nodes redirect to each other. So the source sends the target an UPDATE
// about the target itself, which Redis and Valkey ignore. The target must not act on a missing claim alone: the slot
// may have gone to a third node, which would then drop its keys.
void Core::Impl::ReportGivenSlots(const NodeView& target, const SlotSet& slots) {
  if (slots.none() || target.abilities == 0 || !target.outbound_connected) return;
  Message message = MakeMessage(MessageType::kUpdate);
  message.body = UpdateBody{target.config_epoch, target.id, slots};
  SendMessage(target.outbound, message);
}

void Core::Impl::TakeGivenSlots(const Received& r, const SlotSet& slots) {
  const bool is_outdated = r.header.current_epoch < r.sender->config_epoch;  // the source may own the slots again
  // A new config epoch could undo a failover. The source repeats its report until this node claims the slots.
  const bool may_be_replaced = lease.MayBeReplaced() || manual.under_way() || voter.MayHaveElectedOwnReplica();
  if (!IsPrimary(me()) || loading || restart || is_outdated || may_be_replaced) return;
  for (size_t slot = FirstSlot(slots); slot < kSlotCount; slot = NextSlot(slots, slot)) {
    const bool has_other_owner = owner[slot] != nullptr && owner[slot] != r.sender;
    if (importing_from[slot] != r.sender || has_other_owner) continue;
    if (const Error error = SetSlotNode(static_cast<Slot>(slot), me().id.view(), /*keys_in_slot=*/0)) return;
    Say(Severity::kNotice, "Taking slot {}, which {} has assigned to this node", slot, NodeName(*r.sender));
  }
}

}  // namespace tessera::cluster
