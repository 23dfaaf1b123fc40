#include "server/cluster/transactions/admission.h"

#include <algorithm>
#include <map>

#include "cluster/base/slot.h"
#include "server/clients/watches.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/execution/dispatcher.h"
#include "server/execution/permissions.h"
#include "server/execution/tracking.h"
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
  Session probe(0);
  probe.transaction.open = true;
  const auto queue = [&](std::string_view name, std::string argument) {
    probe.transaction.commands.push_back(
        {services.commands.FindInLog({&name, 1}).row, {std::string(name), std::move(argument)}});
  };
  const auto add = [&](int db, std::string_view key) {
    if (cluster::SlotOf(key) != slot) return;
    queue("SELECT", std::to_string(db));
    queue(lock.mode == Mode::kWrite ? "DEL" : "EXISTS", std::string(key));
  };
  std::vector<KeyPosition> keys;
  bool uses_all_keys = false;
  ForEachItem(work, ctx.keyspace.database_count(), [&](Item item, int db, Argv argv) {
    probe.asking |= item == Item::kAsking && protocol::ParseUint64(argv[0]) == slot;
    if (item == Item::kFetch || item == Item::kKey) add(db, argv[0]);
    if (item == Item::kWatched)
      for (const auto& watched : ctx.session.transaction.watched) add(watched.db, watched.key);
    const CommandRow* row = item == Item::kRun || item == Item::kPermit
                                ? ExecutableRow(services.commands.FindInLog(argv), argv.size())
                                : nullptr;
    uses_all_keys |= row != nullptr && UsesAllKeys(*row);
    if (row != nullptr && !row->has(kPubsub) && FindRoutedKeys(*row, argv, keys))
      for (const KeyPosition& key : keys) add(db, argv[static_cast<size_t>(key.index)]);
    return true;
  });
  const std::string_view exec[] = {"EXEC"};
  const CommandRow& exec_row = *services.commands.FindInLog(exec).row;
  if (uses_all_keys || services.migrator.HoldsBack(probe, exec_row, exec)) return "TRYAGAIN A key is being migrated";
  return ReplyFor(services.cluster->core(), services.cluster->RouteOf(probe, exec_row, exec), ctx.session);
}

Error RouteSlots(CommandContext& ctx, const Lock& lock, std::string_view work, bool was_routed) {
  const cluster::Core& core = ctx.services.cluster->core();
  for (const cluster::Slot slot : lock.slots) {
    if (ctx.services.cluster->exports().IsHandingOver(slot)) return "TRYAGAIN The slot is being handed over";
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
  // Such a replica would discard the changes together with the records.
  for (const Session* replica : services.replication.replicas().all())
    if (!replica->replica->only_image && !replica->replica->features.Knows(store::kTransactionRecords))
      return "CROSSSLOT Keys in request don't hash to the same slot, and a replica does not support transactions "
             "across slots";
  return services.dispatcher.gates().WriteRefusal();
}

Error RefusalOfItem(CommandContext& ctx, Item item, int db, Argv argv) {
  Services& services = ctx.services;
  Session& session = ctx.session;
  // A session that has replaced a lost one has no watches.
  if (item == Item::kWatched && (session.transaction.watched.empty() || session.transaction.watch_broken ||
                                 services.watches.AnyExpired(session, ctx.now.unix_ms)))
    return std::string(kWatchBroken);
  if (item != Item::kRun && item != Item::kEffect && item != Item::kPermit) return {};
  const CommandRow* row = ExecutableRow(services.commands.FindInLog(argv), argv.size());
  if (row == nullptr) return UnknownCommandText(argv.first(1));
  if (item != Item::kEffect)
    if (Error error = services.permissions.Refusal(session, *row, argv, db, Permissions::Context::kTransaction))
      return error;
  if (item == Item::kPermit && session.tracking != nullptr && !row->has(kWrite))
    services.tracking.OnRead(session, *row, argv);
  return row->has(kDenyOom) && services.dispatcher.gates().IsFull() ? Error(std::string(kOutOfMemoryRefusal)) : Error();
}

}  // namespace

Error Admit(CommandContext& ctx, const Lock& lock, std::string_view work, bool was_routed, cluster::Slot& anchor) {
  if (Error error = RouteSlots(ctx, lock, work, was_routed)) return error;
  if (lock.mode == Mode::kWrite) {
    if (Error error = WriteRefusalOf(ctx.services)) return error;
    const auto chosen = ChooseAnchor(*ctx.services.cluster, lock);
    if (!chosen) return "TRYAGAIN All slots of the node are migrating";
    anchor = *chosen;
  }
  Error refusal;
  const auto passes = [&](Item item, int db, Argv argv) { return !(refusal = RefusalOfItem(ctx, item, db, argv)); };
  if (ForEachItem(work, ctx.keyspace.database_count(), passes) || refusal) return refusal;
  return "ERR DB index is out of range";
}

}  // namespace tessera::transactions
