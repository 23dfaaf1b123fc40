#include "cluster/slots/recent_imports.h"

namespace tessera::cluster {
namespace {

constexpr int kDefenceTimeouts = 2;

}  // namespace

bool RecentImports::IsOld(Millis instant) const {
  return view_.now - instant > view_.options.node_timeout_ms * kDefenceTimeouts;
}

// While this node is cut off, the source has no chance to agree.
bool RecentImports::HasExpired(const Import& import) const {
  return IsOld(import.at_ms) && IsOld(lease_.minority_ms());
}

bool RecentImports::IsOfSource(const NodeView& node, const Import& import) const {
  const NodeView* source = view_.nodes.Find(import.source);
  return source != nullptr && source->shard_id == node.shard_id;
}

void RecentImports::NoteReplicasOfOwner(Slot slot) {
  const NodeView* owner = view_.owner[slot];
  if (owner == nullptr) return;
  for (const NodeView* node : view_.nodes.all())
    if (node->primary == owner->id) unaware_[node->id].set(slot);
}

void RecentImports::Remove(Slot slot) {
  imports_.erase(slot);
  for (auto& [id, slots] : unaware_) slots.reset(slot);
}

// A source without slots joins this node's shard. A claim from this shard therefore comes from a successor.
bool RecentImports::Defends(Slot slot, const NodeView& claimant) const {
  if (lease_.MayBeReplaced() || claimant.shard_id == view_.me().shard_id) return false;
  if (const auto unaware = unaware_.find(claimant.id); unaware != unaware_.end() && unaware->second.test(slot))
    return true;
  const auto found = imports_.find(slot);
  return found != imports_.end() && !IsOld(found->second.at_ms) && IsOfSource(claimant, found->second);
}

SlotSet RecentImports::AwaitingClaimOf(const NodeView& claimant) const {
  SlotSet slots;
  if (claimant.shard_id == view_.me().shard_id) return slots;
  for (const auto& [slot, import] : imports_)
    slots[slot] = claimant.id == import.source && !HasExpired(import) && !Defends(slot, claimant);
  return slots & view_.me().slots;
}

void RecentImports::OnSlotsReported(const NodeView& sender, const SlotSet& slots) {
  if (const auto unaware = unaware_.find(sender.id); unaware != unaware_.end()) {
    unaware->second &= slots & view_.me().slots;
    if (unaware->second.none()) unaware_.erase(unaware);
  }
  std::erase_if(imports_, [&](const auto& entry) {
    const auto& [slot, import] = entry;
    if (view_.owner[slot] != &view_.me() || HasExpired(import)) return true;
    return IsReplica(sender) ? sender.id == import.source : !slots.test(slot) && IsOfSource(sender, import);
  });
}

}  // namespace tessera::cluster
