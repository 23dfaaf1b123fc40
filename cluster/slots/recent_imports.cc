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

// A source without slots joins this node's shard. A claim from this shard therefore comes from a successor.
bool RecentImports::Defends(Slot slot, const NodeView& claimant) const {
  const auto found = imports_.find(slot);
  return found != imports_.end() && !lease_.MayBeReplaced() && claimant.shard_id != view_.me().shard_id &&
         !IsOld(found->second.at_ms) && IsOfSource(claimant, found->second);
}

SlotSet RecentImports::AwaitingClaimOf(const NodeView& claimant) const {
  SlotSet slots;
  if (claimant.shard_id == view_.me().shard_id) return slots;
  for (const auto& [slot, import] : imports_)
    slots[slot] = claimant.id == import.source && !HasExpired(import) && !Defends(slot, claimant);
  return slots & view_.me().slots;
}

void RecentImports::OnSlotsReported(const NodeView& sender, const SlotSet& slots) {
  std::erase_if(imports_, [&](const auto& entry) {
    const auto& [slot, import] = entry;
    if (view_.owner[slot] != &view_.me() || HasExpired(import)) return true;
    return IsReplica(sender) ? sender.id == import.source : !slots.test(slot) && IsOfSource(sender, import);
  });
}

}  // namespace tessera::cluster
