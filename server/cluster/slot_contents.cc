// Keeps keys, shard channels and migrations consistent with the slots that this node owns.
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/effect_queue.h"
#include "server/cluster/failover_group.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/migration/slot_marks.h"
#include "server/cluster/routing/router.h"
#include "server/execution/execution_unit.h"
#include "server/records/key_usage.h"
#include "server/store/keyspace.h"

namespace tessera {

cluster::SlotSet ClusterShell::SlotsWithKeys() const {
  cluster::SlotSet slots;
  if (!has_slots()) return services_.keyspace.size() != 0 ? ~slots : slots;
  for (int slot = 0; slot < cluster::kSlotCount; ++slot)
    slots[static_cast<size_t>(slot)] = services_.keyspace.CountInSlot(static_cast<uint16_t>(slot)) != 0;
  return slots & ~imports_->foreign();
}

void ClusterShell::EndMigrations(std::string_view why) {
  exports_->EndAll(SlotMigration::State::kFailed, why);
  imports_->EndAll(SlotMigration::State::kFailed, why);
  imports_->FinishDropping(imports_->foreign());
}

uint64_t ClusterShell::DropSlot(uint16_t slot) {
  uint64_t dropped = 0;
  for (int i = 0; i < services_.keyspace.database_count(); ++i) {
    store::Database& db = services_.keyspace.db(i);
    const uint64_t count = db.CountInSlot(slot);
    if (count == 0) continue;
    for (const std::string& key : db.KeysInSlot(slot, count)) {
      const std::string_view command[] = {"DEL", key};
      services_.unit.Propagate(i, command);
    }
    dropped += db.DropSlot(slot);
  }
  return dropped;
}

void ClusterShell::DropKeys(const cluster::SlotSet& slots) {
  if (!has_slots()) return;
  const cluster::NodeView* owner = core_->OwnerOf(static_cast<cluster::Slot>(slots._Find_first()));
  imports_->Drop(slots, owner != nullptr ? owner->id : cluster::NodeId());
}

// A replica serves the shard channels of its primary. After a failover the slots stay within the shard, and so do the
// subscribers of all its nodes.
void ClusterShell::DropShardChannels() {
  if (!has_slots() || services_.pubsub.size(PubSub::Kind::kShardChannel) == 0) return;
  const cluster::NodeView& me = core_->me();
  services_.pubsub.DropShardChannels([&](std::string_view channel) {
    const cluster::NodeView* owner = core_->OwnerOf(services_.keyspace.SlotOf(channel));
    return owner != nullptr && (owner->id == me.id || (me.is(cluster::kReplica) && owner->id == me.primary));
  });
}

// This is no effect of the core, because effects can wait, and no key may be created in between.
void ClusterShell::FollowHashPrefixes() {
  if (has_slots() && services_.keyspace.hash_prefixes() != core_->hash_prefixes())
    services_.keyspace.SetHashPrefixes(core_->hash_prefixes());
}

void ClusterShell::RefreshRouting() {
  ++routing_version_;
  if (IsInsideCommand()) return effects_->AddAfterCommand(cluster::SlotMapChanged{});
  routing_changed_ = true;
  lease_.Renew(*core_);
  // Writes that wait for the disk may have another primary now.
  if (cluster::IsReplica(core_->me())) services_.clients.held().Release({Obstacle::Reason::kDisk});
  if (!has_slots()) return group_->NotifyIfChanged();
  router_->Refresh(*core_);
  const cluster::NodeView& me = core_->me();
  const auto primary = core_->nodes().find(me.is(cluster::kReplica) ? me.primary : me.id);
  if (primary != core_->nodes().end()) services_.key_usage.ResetSlotsExcept(primary->first, primary->second.slots);
  exports_->SlotMapChanged();
  imports_->SlotMapChanged();
  marks_->SendChanges();
}

}  // namespace tessera
