#include "server/cluster/transactions/admission.h"
#include "server/cluster/database_swap.h"
#include "server/cluster/routing/router.h"

#include <algorithm>
#include <map>

#include "cluster/base/slot.h"
#include "server/clients/watches.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/databases.h"
#include "server/cluster/files/save_waits.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/routing/redirection.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/dispatcher.h"
#include "server/execution/permissions.h"
#include "server/execution/tracking.h"
#include "server/memory/tiering/tiering.h"
#include "server/replication/migrator.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera::transactions {
namespace {

using Lock = cluster::transactions::Locks::Request;

bool IsStable(const cluster::Core& core, cluster::Slot slot) {
  return core.me().slots[slot] && core.MigratingTo(slot) == nullptr;
}

// The keys of a slot that migrates key by key must all be on this node, as for a command of one slot.
Error RouteMovingSlot(CommandContext& ctx, const Lock& lock, std::string_view work, cluster::Slot slot) {
  Services& services = ctx.services;
  const int databases = ctx.keyspace.database_count();
  FootprintBuilder builder(services);
  const Footprint& of_work = builder.Begin();
  bool asking = false, uses_all_keys = false;
  ForEachItem(work, databases, [&](Item item, int db, Argv argv) {
    asking |= item == Item::kAsking && protocol::ParseUint64(argv[0]) == slot;
    if (item == Item::kFetch || item == Item::kKey) builder.AddKey(db, argv[0]);
    if (item == Item::kWatched) builder.AddWatchedKeys(ctx.session.transaction);
    if (item != Item::kRun && item != Item::kPermit) return true;
    if (const CommandRow* row = ExecutableRow(services.commands.FindInLog(argv), argv.size())) {
      uses_all_keys |= row->uses_all_keys();
      builder.AddCommand(db, databases, *row, argv, /*has_followers=*/true);
    }
    return true;
  });
  // Later steps under the lock may use each key in any way that the lock allows.
  const bool writes = lock.mode == Mode::kWrite;
  Footprint footprint = {.flags = {.of_any = writes ? kWrite : kReadOnly}, .may_change_keys = writes};
  for (const Footprint::Key& key : of_work.keys)
    if (key.slot == slot && key.kind != Footprint::Key::Kind::kShardChannel)
      footprint.keys.push_back(
          {key.name, key.db, slot, Footprint::Key::Kind::kData, writes ? KeyAccess::kWrite : KeyAccess::kRead});
  if (uses_all_keys || services.migrator.ObstacleTo(footprint)) return "TRYAGAIN A key is being migrated";
  const Route route = services.cluster->router().RouteOf(footprint, {.asking = asking});
  return ReplyFor(services.cluster->core(), route, ctx.session);
}

Error RouteSlots(CommandContext& ctx, const Lock& lock, std::string_view work, bool was_routed) {
  const cluster::Core& core = ctx.services.cluster->core();
  for (const cluster::Slot slot : lock.slots) {
    if (ctx.services.cluster->exports().IsHandingOver(slot)) return "TRYAGAIN The slot is being handed over";
    if (ctx.services.cluster->save_waits().AwaitsSave(slot)) return "TRYAGAIN The slot's new owner is not saved yet";
    // MIGRATE can also take a key out of a slot that stays.
    if (IsStable(core, slot) && !ctx.services.migrator.MovesKeysOf(slot)) continue;
    if (!core.me().slots[slot] && core.ImportingFrom(slot) == nullptr) return "CLUSTERDOWN The slot has another owner";
    if (Error error = was_routed ? Error() : RouteMovingSlot(ctx, lock, work, slot)) return error;
  }
  return {};
}

std::optional<cluster::Slot> ChooseAnchor(ClusterShell& shell, const Lock& lock) {
  for (const cluster::Slot slot : lock.slots)
    if (IsStable(shell.core(), slot)) return slot;
  const auto& locks = shell.transactions().participant().locks();
  for (cluster::Slot slot = cluster::kSlotCount; slot-- > 0;)
    if (IsStable(shell.core(), slot) && !shell.exports().IsHandingOver(slot) && !locks.IsHeld(Mode::kDrain, slot) &&
        !locks.IsWanted(Mode::kDrain, slot))
      return slot;
  return std::nullopt;
}

Error WriteRefusalOf(Services& services) {
  if (!AllReplicasFollowAcrossSlots(services))
    return "CROSSSLOT Keys in request don't hash to the same slot, and a replica does not support transactions "
           "across slots";
  return services.dispatcher.gates().WriteRefusal({});
}

Error RefusalOfItem(CommandContext& ctx, Item item, int db, Argv argv, bool may_exceed_memory) {
  Services& services = ctx.services;
  Session& session = ctx.session;
  // A session that has replaced a lost one has no watches.
  if (item == Item::kWatched && (session.transaction.watched.empty() || session.transaction.watch_broken ||
                                 services.watches.AnyExpired(session, ctx.now.unix_ms)))
    return std::string(kWatchBroken);
  if (item == Item::kTrack && session.tracking != nullptr && session.user->ReadsKey(db, argv[0])) {
    const std::string_view read[] = {"EXISTS", argv[0]};
    services.tracking.OnRead(session, *services.commands.FindInLog(read).row, read);
  }
  if (item != Item::kRun && item != Item::kEffect && item != Item::kPermit) return {};
  const CommandRow* row = ExecutableRow(services.commands.FindInLog(argv), argv.size());
  if (row == nullptr) return UnknownCommandText(argv.first(1));
  if (database_swap::HigherDatabase(*row, argv, ctx.keyspace.database_count()))
    if (Error error = database_swap::RefusalToPrepare(services)) return error;
  bool uses_other_database = db != 0;
  if (row->databases != NamedDatabases::kNone)
    for (const RequestKey& key : RequestKeys(*row, argv, db, ctx.keyspace.database_count()))
      uses_other_database |= key.db != 0;
  if (item != Item::kEffect)
    if (Error error = services.permissions.Refusal(session, *row, argv, db, Permissions::Context::kTransaction))
      return error;
  if (item == Item::kPermit && session.tracking != nullptr && !row->has(kWrite))
    services.tracking.OnRead(session, *row, argv);
  const bool needs_memory = row->has(kDenyOom) && !may_exceed_memory;
  if (needs_memory && services.tiering != nullptr && services.tiering->writes() == Tiering::Writes::kFail)
    return Tiering::kFailedWriteError;
  Gatekeeper& gates = services.dispatcher.gates();
  return gates.WriteRefusal({.changes_data = false,  // Admit has checked that for the whole work
                             .needs_memory = needs_memory && gates.IsFull(),
                             .uses_other_database = uses_other_database && row->can_write()});
}

// The commit cannot fail, so it must not depend on the disk.
Error PinValues(Services& services, std::string_view work) {
  FootprintBuilder builder(services);
  const Footprint& footprint = builder.Begin();
  AddValuesOfWork(services, work, builder);
  for (const Footprint::Key& key : footprint.keys)
    if (const std::string_view error = key.reads_value ? services.tiering->Pin(key.db, key.name) : ""; !error.empty())
      return std::string(error);
  return {};
}

}  // namespace

bool AllReplicasFollowAcrossSlots(Services& services) {
  return std::ranges::all_of(services.replication.replicas().all(), [](const Session* session) {
    return session->replica->only_image || session->replica->features.Knows(store::kTransactionRecords);
  });
}

bool ShowsUncommitted(Services& services, std::string_view work) {
  if (!services.commits.tracks() || !services.commits.has_pending()) return false;
  const auto is_settled = [&](Argv read) {
    const CommandRow* row = ExecutableRow(services.commands.FindInLog(read), read.size());
    return row != nullptr && services.commits.DependencyOf(*row, read, /*changed=*/false) == 0;
  };
  return !ForEachItem(work, services.keyspace.database_count(), [&](Item item, int, Argv argv) {
    const std::string_view fetch[] = {"EXISTS", argv[0]};
    if (item == Item::kFetch) return is_settled(fetch);
    return item == Item::kRun ? is_settled(argv) : item != Item::kPreview && item != Item::kScan;
  });
}

Error Admit(CommandContext& ctx, const Lock& lock, std::string_view work, bool was_routed, cluster::Slot& anchor) {
  if (Error error = RouteSlots(ctx, lock, work, was_routed)) return error;
  if (lock.mode == Mode::kWrite) {
    if (Error error = WriteRefusalOf(ctx.services)) return error;
    const auto chosen = ChooseAnchor(*ctx.services.cluster, lock);
    if (!chosen) return "TRYAGAIN All slots of the node are migrating";
    anchor = *chosen;
  }
  Error refusal;
  bool may_exceed_memory = false;
  const auto passes = [&](Item item, int db, Argv argv) {
    may_exceed_memory |= item == Item::kMayExceedMemory;
    refusal = RefusalOfItem(ctx, item, db, argv, may_exceed_memory);
    return !refusal;
  };
  if (!ForEachItem(work, ctx.keyspace.database_count(), passes))
    return refusal ? refusal : "ERR DB index is out of range";
  return ctx.services.tiering != nullptr && lock.mode == Mode::kWrite ? PinValues(ctx.services, work) : Error();
}

}  // namespace tessera::transactions
