#include "cluster/coverage/coverage.h"

#include <algorithm>
#include <map>

#include "cluster/core.h"

namespace tessera::cluster::coverage {
namespace {

// The slots of the scope that the node can answer for at the moment.
SlotSet HeldSlots(const Core& core, const Scope& scope) {
  if (!core.me().is(kPrimary) || core.ComparesWithReplicas()) return {};
  if (scope.kind == Scope::Kind::kMigrating) return core.me().slots & core.Migrating();
  // The target of an atomic migration may already take writes for slots in transit.
  const SlotSet stable = core.me().slots & ~core.Migrating() & ~core.InTransit();
  if (scope.kind == Scope::Kind::kStable) return stable;
  // A higher epoch may mean that the slots were here and have gone back.
  const NodeView* source = core.Find(scope.source.view());
  const bool still_imports = source != nullptr && source->config_epoch <= scope.source_epoch;
  return scope.slots & (still_imports ? stable | source->slots : stable);
}

std::vector<Request> RequestsToTargets(const Core& core, const SlotSet& migrating) {
  if (migrating.none()) return {};
  std::map<NodeId, SlotSet> by_target;
  for (size_t slot = 0; slot < migrating.size(); ++slot)
    if (migrating[slot]) by_target[core.MigratingTo(static_cast<Slot>(slot))->id].set(slot);
  by_target.erase(core.self());
  std::vector<Request> requests;
  requests.reserve(by_target.size());
  for (const auto& [target, slots] : by_target)
    requests.push_back({target, {Scope::Kind::kImporting, slots, core.self(), core.me().config_epoch}});
  return requests;
}

}  // namespace

Part::Part(const Core& core, const Scope& scope)
    : core_(&core), scope_(scope), epoch_(core.me().config_epoch), claim_{.slots = HeldSlots(core, scope)} {
  if (scope.kind == Scope::Kind::kMigrating) claim_.imports = RequestsToTargets(core, claim_.slots);
}

bool Part::IsValid() const {
  if (scope_.kind == Scope::Kind::kImporting && claim_.slots != scope_.slots) return false;
  // A slot that has left and come back meanwhile has raised the epoch.
  return core_->me().config_epoch == epoch_ && (claim_.slots & ~HeldSlots(*core_, scope_)).none();
}

bool HasAllKeys(const Core& core, bool in_sync) {
  const bool is_replica = core.me().is(kReplica);
  const NodeView* primary = is_replica ? core.Find(core.me().primary.view()) : &core.me();
  if (primary == nullptr || primary->slot_count == 0 || (is_replica && !in_sync)) return false;
  const auto is_other_owner = [primary](const auto& node) {
    return node.second.slot_count > 0 && node.first != primary->id;
  };
  return std::ranges::none_of(core.nodes(), is_other_owner) && core.Migrating().none() && core.InTransit().none() &&
         !core.ComparesWithReplicas();
}

Attempt::Attempt(const Core& core) {
  for (const auto& [id, node] : core.nodes()) {
    if (node.slot_count == 0) continue;
    owners_.push_back(id);
    assigned_ |= node.slots;
  }
}

void Attempt::Add(const Claim& claim) {
  overlaps_ |= (covered_ & claim.slots).any();
  covered_ |= claim.slots;
  imports_.insert(imports_.end(), claim.imports.begin(), claim.imports.end());
}

}  // namespace tessera::cluster::coverage
