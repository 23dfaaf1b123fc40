// Slots that move key by key while a failover happens. A replica keeps a copy of its primary's MIGRATING and IMPORTING
// marks, and a mark that names a replaced primary goes over to its successor.
#include "cluster/core/core_impl.h"

namespace tessera::cluster {

MarksBySlot Core::Marks() const {
  MarksBySlot marks;
  for (const auto& [slot, to] : impl_->migrating_to.all())
    marks[static_cast<Slot>(slot)] = {.kind = SlotMark::Kind::kMigrating, .node = to->id};
  for (const auto& [slot, from] : impl_->importing_from.all())
    marks[static_cast<Slot>(slot)] = {.kind = SlotMark::Kind::kImporting, .node = from->id};
  return marks;
}

bool Core::CopyPrimaryMark(Millis now, Slot slot, const SlotMark& mark, Effects& effects) {
  Impl& d = *impl_;
  if (!IsReplica(d.me())) return true;
  Impl::Turn turn(d, now, effects);
  NodeView* const node = d.nodes.Find(mark.node);
  const NodeView* const was_to = d.migrating_to[slot];
  const NodeView* const was_from = d.importing_from[slot];
  d.migrating_to.Close(slot);
  d.importing_from.Close(slot);
  if (mark.kind != SlotMark::Kind::kStable && node != nullptr)
    (mark.kind == SlotMark::Kind::kMigrating ? d.migrating_to : d.importing_from).Open(slot, node);
  if (mark.kind == SlotMark::Kind::kImporting) d.emptied.reset(slot);
  if (d.migrating_to[slot] != was_to || d.importing_from[slot] != was_from) {
    d.map_changed = true;
    d.WantSaveOfMarks();
  }
  return mark.kind == SlotMark::Kind::kStable || node != nullptr;
}

void Core::SetKeysStale(Millis now, const SlotSet& slots, bool stale, Effects& effects) {
  Impl& d = *impl_;
  const NodeView* const primary = d.nodes.PrimaryOf(d.me());
  if (primary == nullptr) return;
  const SlotSet emptied = stale ? d.emptied | (slots & ~primary->slots) : d.emptied & ~slots;
  if (emptied == d.emptied) return;
  Impl::Turn turn(d, now, effects);
  d.emptied = emptied;
  d.WantSave();
}

// Only the marks lead clients to the keys that have moved, so acknowledged writes depend on them.
void Core::Impl::WantSaveOfMarks() {
  in_sync.state().on || in_sync.state().confirms ? WantDurableSaveOfMovedSlot() : WantSave();
}

void Core::Impl::PassMarksOn(const NodeView* replaced, const NodeView* successor) {
  if (successor == &me()) return;
  for (OpenSlots* marks : {&migrating_to, &importing_from})
    for (const auto& [slot, other] : marks->all()) {
      if (other != replaced) continue;
      marks->Open(slot, successor);
      map_changed = true;
      WantSave();
    }
}

// The replication stream may have been behind the bus, so some marks are of moves that have ended.
void Core::Impl::CloseOutdatedMarks() {
  if (me().slot_count == 0 && !in_sync.ShardImports()) return CloseOpenSlots();  // it has left its shard
  const OpenSlots migrating = migrating_to, importing = importing_from;
  for (const auto& [slot, to] : migrating.all())
    if (owner[slot] != &me()) migrating_to.Close(slot);
  for (const auto& [slot, from] : importing.all())
    if (owner[slot] == &me()) importing_from.Close(slot);
}

}  // namespace tessera::cluster
