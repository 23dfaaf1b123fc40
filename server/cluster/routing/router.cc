#include "server/cluster/routing/router.h"

#include <algorithm>
#include <optional>

#include "cluster/base/slot.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/transactions/admission.h"
#include "server/execution/execution_unit.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/store/keyspace.h"

namespace tessera {

// The keys of a request that has one slot.
struct Router::SlotKeys {
  cluster::Slot slot;
  bool is_moving;                         // the slot is migrating or importing here
  const Footprint::Key* first = nullptr;  // null if there are only shard channels, which any node of the shard serves
  bool several = false;                   // the same name in two databases is two keys
  bool across_databases = false;          // one command, whose destination key may be on the other node
  int missing = 0, existing = 0;          // counted only while the slot moves
};

void Router::Refresh(const cluster::Core& core) {
  core_ = &core;
  settled_ = core.ok() ? core.me().slots & ~core.Migrating() : cluster::SlotSet();
}

[[gnu::noinline]] Route Router::RouteOf(Session& session, const CommandRow& row, Argv argv) {
  // The usual case: one key, at a fixed place, in a slot that is settled here.
  if (row.keys.size() == 1 && !row.has(kEndsTransaction)) {
    const KeySpec& spec = row.keys[0];
    if (spec.begin == KeySpec::Begin::kIndex && spec.find == KeySpec::Find::kRange && spec.last_key == 0 &&
        static_cast<size_t>(spec.index) < argv.size() &&
        settled_[services_.keyspace.Prepare(argv[static_cast<size_t>(spec.index)]).slot()])
      return {};
  }
  return RouteSlowly(session, row, argv);
}

// A command with a wrong number of keys has none here. It runs on this node, and reports its error.
[[gnu::noinline]] Route Router::RouteSlowly(Session& session, const CommandRow& row, Argv argv) {
  const Footprint& footprint = footprints_.Of(session, row, argv);
  session.asking |= row.has(kAsking);
  const Session* caller = services_.unit.client();
  const Route route = RouteOf(footprint, {.asking = session.asking,
                                          .readonly = session.readonly,
                                          .routes_watches = session.is_forwarded(),
                                          .has_left_database = caller != nullptr && caller->db != session.db});
  if (route.kind != Route::Kind::kCrossSlot || !session.spans_slots) return route;
  const bool needs_one_slot = row.is_forwarded_as(Forwarding::kOneSlot) || row.is_forwarded_as(Forwarding::kSlotBySlot);
  return {!needs_one_slot && ServesAllSlotsOf(footprint) ? Route::Kind::kServe : Route::Kind::kCrossShard};
}

bool Router::ServesAllSlotsOf(const Footprint& footprint) {
  bool writes = false;
  for (const Footprint::Key& key : footprint.keys) {
    if (!settled_[key.slot]) return false;
    if (key.access != KeyAccess::kWrite) continue;
    // The target of an atomic migration could not repeat the command with only some of its keys.
    if (services_.cluster->exports().IsExporting(key.slot)) return false;
    writes = true;
  }
  if (!writes) return true;
  if (!transactions::AllReplicasFollowAcrossSlots(services_)) return false;
  // A copy or a continuous backup would need a new snapshot for such a command when one of its slots migrates.
  const auto is_follower = [](const Session* replica) { return replica->replica->is_follower; };
  if (footprint.combines_keys && std::ranges::any_of(services_.replication.replicas().all(), is_follower)) return false;
  services_.keyspace.CountUse(store::kTransactionRecords);  // other replicas must not continue from the backlog
  return true;
}

Route Router::RouteOf(const Footprint& footprint, const Sender& sender) const {
  std::optional<SlotKeys> keys;
  for (const Footprint::Key& key : footprint.keys) {
    if (key.kind == Footprint::Key::Kind::kWatched && !sender.routes_watches) continue;
    if (!keys) {
      if (core_->OwnerOf(key.slot) == nullptr) return {Route::Kind::kSlotUnassigned};
      keys = {key.slot, core_->MigratingTo(key.slot) != nullptr || core_->ImportingFrom(key.slot) != nullptr};
    }
    if (key.slot != keys->slot) return {Route::Kind::kCrossSlot};
    if (key.kind != Footprint::Key::Kind::kShardChannel) AddKey(key, *keys);
  }
  Route route = keys ? Judge(footprint, *keys, sender) : Route();
  const auto is_by_prefix = [this](const Footprint::Key& key) { return HasSlotByPrefix(key.name, key.slot); };
  if (route.kind == Route::Kind::kMoved && std::ranges::any_of(footprint.keys, is_by_prefix))
    route.kind = Route::Kind::kMovedByPrefix;
  return route;
}

bool Router::HasSlotByPrefix(std::string_view key, cluster::Slot slot) const {
  return !services_.keyspace.hash_prefixes().empty() && slot != cluster::OrdinarySlotOf(key);
}

bool Router::ServesAnyRead(cluster::Slot slot, bool after_readonly) const {
  if (settled_[slot]) return true;
  if (!after_readonly || !core_->ok() || !core_->me().is(cluster::kReplica)) return false;
  const cluster::NodeView* owner = core_->OwnerOf(slot);
  const bool is_settled_at_primary =
      owner != nullptr && owner->id == core_->me().primary && core_->MigratingTo(slot) == nullptr;
  return is_settled_at_primary && !services_.cluster->LacksPrimaryData();
}

void Router::AddKey(const Footprint::Key& key, SlotKeys& keys) const {
  if (keys.first == nullptr) keys.first = &key;
  if (!keys.is_moving) return;
  keys.several |= key.name != keys.first->name || key.db != keys.first->db;
  keys.across_databases |= key.is_in_other_database;
  const store::Database& db = services_.keyspace.db(key.db);
  const store::EntryRef entry = db.Peek(key.name);
  ++(entry && !db.IsExpired(entry) ? keys.existing : keys.missing);
}

Route Router::RouteOfWaiting(const Session& session, const CommandRow& row, std::string_view key) const {
  if (!core_->ok()) return {Route::Kind::kClusterDown};
  const cluster::Slot slot = services_.keyspace.SlotOf(key);
  const cluster::NodeView* owner = core_->OwnerOf(slot);
  if (owner == nullptr) return {Route::Kind::kSlotUnassigned};
  const cluster::NodeView& me = core_->me();
  if (owner->id == me.id || (!me.is(cluster::kReplica) && core_->ImportingFrom(slot) != nullptr)) return {};
  if (session.readonly && !row.has(kWrite) && me.is(cluster::kReplica) && me.primary == owner->id) return {};
  return {HasSlotByPrefix(key, slot) ? Route::Kind::kMovedByPrefix : Route::Kind::kMoved, slot, owner};
}

Route Router::Judge(const Footprint& footprint, const SlotKeys& keys, const Sender& sender) const {
  const cluster::Options& options = core_->options();
  const cluster::Slot slot = keys.slot;
  const bool only_channels = keys.first == nullptr, read_only = !footprint.flags.has(kWrite);
  if (!core_->ok()) {
    if (only_channels) {
      if (!options.allow_pubsubshard_when_down) return {Route::Kind::kClusterDown};
    } else if (!options.allow_reads_when_down &&
               !services_.cluster->cannot_save()) {  // a failing disk does not stop reads
      return {Route::Kind::kClusterDown};
    } else if (!read_only) {
      return {Route::Kind::kOnlyReads};
    }
  }
  const cluster::NodeView* owner = core_->OwnerOf(slot);
  const cluster::NodeView& me = core_->me();
  // A replica answers as its primary would, but only to READONLY clients and for shard channels.
  const bool replica = me.is(cluster::kReplica);
  const bool may_read = sender.readonly && read_only && !services_.cluster->LacksPrimaryData();
  if (replica && !only_channels && !may_read) return {Route::Kind::kMoved, slot, owner};
  const bool mine = owner->id == (replica ? me.primary : me.id);
  const cluster::NodeView* to = core_->MigratingTo(slot);
  const cluster::NodeView* from = core_->ImportingFrom(slot);
  if (keys.across_databases) return {Route::Kind::kKeysAreSplit};
  // Not ASK either: a key may have expired here while its deletion is on the way to the target.
  if (to != nullptr && footprint.may_change_keys && !only_channels && stale_copies_.IsSuspect(slot))
    return {Route::Kind::kStaleCopies};
  if ((footprint.flags.of_definitions & kMovesSlots) != 0 && (to != nullptr || from != nullptr)) return {};
  if (to != nullptr && mine && keys.missing > 0) {
    if (keys.existing > 0) return {Route::Kind::kKeysAreSplit};
    if (to->id == core_->self()) return {};  // from an older nodes.conf; ASK would lead back here
    return {Route::Kind::kAsk, slot, to};
  }
  if (from != nullptr && sender.asking) {
    // The source has sent a script here only for the keys of its caller's database.
    if ((keys.several || sender.has_left_database) && keys.missing > 0) return {Route::Kind::kKeysAreSplit};
    return {};
  }
  if (mine) return {};
  return {Route::Kind::kMoved, slot, owner};
}

}  // namespace tessera
