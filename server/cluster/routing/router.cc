#include "server/cluster/routing/router.h"

#include <algorithm>
#include <optional>

#include "cluster/base/slot.h"
#include "protocol/number.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/databases.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/transactions/admission.h"
#include "server/execution/execution_unit.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

// MOVE, or COPY with a DB other than `db`.
bool WritesToOtherDatabase(const CommandRow& row, std::span<const std::string_view> argv, int db) {
  if (row.databases == NamedDatabases::kSecond) return true;
  if (row.databases != NamedDatabases::kOptionDb) return false;
  for (size_t i = 3; i + 1 < argv.size(); ++i)
    if (CommandTable::SameName(argv[i], "db") && protocol::ParseInt64(argv[++i]) != db) return true;
  return false;
}

// Whether its replicas may get a command with several keys that cannot be split by key.
bool CombinesKeys(const CommandRow& row) {
  const Needs needs = row.across.needs;
  const bool pops_from_one_key =
      needs == Needs::kFirstElement || needs == Needs::kLastElement || needs == Needs::kPoppedElements;
  const bool has_one_key =
      row.keys.size() == 1 && row.keys[0].find == KeySpec::Find::kRange && row.keys[0].last_key == 0;
  return row.can_write() && !row.keys.empty() && !has_one_key && !row.is_script() && !pops_from_one_key &&
         row.across.splitting.step == 0;
}

// A copy or a continuous backup would need a new snapshot for such a command when one of its slots migrates.
bool WouldDisturbFollower(Replication& replication, const Session& session, const CommandRow& row) {
  const auto is_follower = [](const Session* replica) { return replica->replica->is_follower; };
  if (std::ranges::none_of(replication.replicas().all(), is_follower)) return false;
  return CombinesKeys(row) || std::ranges::any_of(session.transaction.commands, [](const QueuedCommand& command) {
           return CombinesKeys(*command.row);
         });
}

}  // namespace

struct Router::Query {
  const Session& session;
  int db = 0;
  int slot = -1;                              // -1: no key seen yet
  std::optional<std::string_view> first_key;  // channels do not count
  int first_db = 0;
  bool several_keys = false;      // the same name in two databases is two keys
  bool across_databases = false;  // one command, whose destination key may be on the other node
  int missing = 0, existing = 0;  // counted only while the slot moves
  bool moving = false;            // the slot is migrating or importing here
  bool read_only = true;
  bool may_write = false;  // also a script without flags, which counts as read-only until it writes
  bool moves_slots = false;
  bool shard_channels = true;  // nothing but SPUBLISH, SSUBSCRIBE ...: any node of the shard will do
};

// A transaction may look for keys in several databases.
void Router::SelectIn(Query& query, std::string_view index) const {
  const auto db = protocol::ParseInt64(index);
  if (db && *db >= 0 && *db < DatabaseCountFor(services_, query.session)) query.db = static_cast<int>(*db);
}

Route::Kind Router::AddKeys(Query& query, const CommandRow& row, std::span<const std::string_view> argv) {
  const uint64_t flags = row.find_flags == nullptr ? row.flags : row.find_flags(services_, argv);
  query.read_only &= (flags & kWrite) == 0;
  query.may_write |= (flags & (kWrite | kMayReplicate)) != 0 && !row.has(kReadOnly);
  query.moves_slots |= row.has(kMovesSlots);
  // A command with a wrong number of keys has none here. It runs on this node, and reports its error.
  FindRoutedKeys(row, argv, key_scratch_);
  for (const KeyPosition& position : key_scratch_) {
    const std::string_view key = argv[static_cast<size_t>(position.index)];
    const cluster::Slot slot = cluster::SlotOf(key);
    if (query.slot < 0) {
      query.slot = slot;
      if (core_->OwnerOf(slot) == nullptr) return Route::Kind::kSlotUnassigned;
      query.moving = core_->MigratingTo(slot) != nullptr || core_->ImportingFrom(slot) != nullptr;
    } else if (slot != query.slot) {
      return Route::Kind::kCrossSlot;
    }
    if (row.has(kPubsub)) continue;  // a channel is no key that could be missing
    query.shard_channels = false;
    if (!query.first_key) {
      query.first_key = key;
      query.first_db = query.db;
    }
    query.several_keys |= key != *query.first_key || query.db != query.first_db;
    if (query.moving) {
      store::Database& db = services_.keyspace.db(query.db);
      const store::EntryRef entry = db.Peek(key);
      ++(entry && !db.IsExpired(entry) ? query.existing : query.missing);
    }
  }
  if (query.moving && row.databases != NamedDatabases::kNone && DatabaseCountFor(services_, query.session) > 1)
    query.across_databases |= WritesToOtherDatabase(row, argv, query.db);
  return Route::Kind::kServe;
}

// A watched key that has left this node could change unnoticed.
Route::Kind Router::AddWatchedKeys(Query& query, const Session& session) {
  for (const auto& [db, key] : session.transaction.watched) {
    const std::string_view watch[] = {"WATCH", key};
    query.db = db;
    const Route::Kind kind = AddKeys(query, *services_.commands.FindInLog(watch).row, watch);
    if (kind != Route::Kind::kServe) return kind;
  }
  return Route::Kind::kServe;
}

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
  const Route route = RouteSlowly(session, row, argv);
  if (route.kind != Route::Kind::kCrossSlot || !session.spans_slots) return route;
  return {ServesAllSlotsOf(session, row, argv) ? Route::Kind::kServe : Route::Kind::kCrossShard};
}

[[gnu::noinline]] bool Router::ServesAllSlotsOf(const Session& session, const CommandRow& row, Argv argv) {
  if (row.is_forwarded_as(Forwarding::kOneSlot) || row.is_forwarded_as(Forwarding::kSlotBySlot)) return false;
  bool writes = false;
  for (const Footprint::Key& key : footprints_.Of(session, row, argv).keys) {
    if (!settled_[key.slot]) return false;
    if (key.access != KeyAccess::kWrite) continue;
    // The target of an atomic migration could not repeat the command with only some of its keys.
    if (services_.cluster->exports().IsExporting(key.slot)) return false;
    writes = true;
  }
  if (!writes) return true;
  if (!transactions::AllReplicasFollowAcrossSlots(services_)) return false;
  if (WouldDisturbFollower(services_.replication, session, row)) return false;
  services_.keyspace.CountUse(store::kTransactionRecords);  // other replicas must not continue from the backlog
  return true;
}

[[gnu::noinline]] Route Router::RouteSlowly(Session& session, const CommandRow& row, Argv argv) {
  Query query = {.session = session, .db = session.db};
  if (row.has(kEndsTransaction) && session.transaction.open) {
    if (argv.size() > 1) {  // its conditions
      if (const Route route = {AddKeys(query, row, argv)}; !route.is_local()) return route;
    }
    std::vector<std::string_view> words;
    for (const QueuedCommand& command : session.transaction.commands) {
      words.assign(command.argv.begin(), command.argv.end());
      if (command.row->selects_database()) SelectIn(query, words[1]);
      if (const Route route = {AddKeys(query, *command.row, words)}; !route.is_local()) return route;
    }
    if (session.is_forwarded())
      if (const Route route = {AddWatchedKeys(query, session)}; !route.is_local()) return route;
  } else {
    for (const QueuedCommand& command : session.transaction.commands)
      if (command.row->selects_database()) SelectIn(query, command.argv[1]);
    if (const Route route = {AddKeys(query, row, argv)}; !route.is_local()) return route;
  }
  if (query.slot < 0) return {};
  if (row.has(kAsking)) session.asking = true;
  // A script has selected another database. The source sent its client here for the keys of the first one only.
  if (const Session* caller = services_.unit.client(); caller != nullptr && caller->db != session.db)
    query.several_keys = true;
  return Judge(query, session);
}

Route Router::RouteOfWaiting(const Session& session, const CommandRow& row, std::string_view key) const {
  if (!core_->ok()) return {Route::Kind::kClusterDown};
  const cluster::Slot slot = cluster::SlotOf(key);
  const cluster::NodeView* owner = core_->OwnerOf(slot);
  if (owner == nullptr) return {Route::Kind::kSlotUnassigned};
  const cluster::NodeView& me = core_->me();
  if (owner->id == me.id || (!me.is(cluster::kReplica) && core_->ImportingFrom(slot) != nullptr)) return {};
  if (session.readonly && !row.has(kWrite) && me.is(cluster::kReplica) && me.primary == owner->id) return {};
  return {Route::Kind::kMoved, slot, owner};
}

Route Router::Judge(const Query& query, const Session& session) const {
  const cluster::Options& options = core_->options();
  const auto slot = static_cast<cluster::Slot>(query.slot);
  if (!core_->ok()) {
    if (query.shard_channels) {
      if (!options.allow_pubsubshard_when_down) return {Route::Kind::kClusterDown};
    } else if (!options.allow_reads_when_down &&
               !services_.cluster->cannot_save()) {  // a failing disk does not stop reads
      return {Route::Kind::kClusterDown};
    } else if (!query.read_only) {
      return {Route::Kind::kOnlyReads};
    }
  }
  const cluster::NodeView* owner = core_->OwnerOf(slot);
  const cluster::NodeView& me = core_->me();
  // A replica answers as its primary would, but only to READONLY clients and for shard channels.
  const bool replica = me.is(cluster::kReplica);
  if (replica && !query.shard_channels && !(session.readonly && query.read_only))
    return {Route::Kind::kMoved, slot, owner};
  const bool mine = owner->id == (replica ? me.primary : me.id);
  const cluster::NodeView* to = core_->MigratingTo(slot);
  const cluster::NodeView* from = core_->ImportingFrom(slot);
  if (query.across_databases) return {Route::Kind::kKeysAreSplit};
  // Not ASK either: a key may have expired here while its deletion is on the way to the target.
  if (to != nullptr && query.may_write && !query.shard_channels && stale_copies_.IsSuspect(slot))
    return {Route::Kind::kStaleCopies};
  if (query.moves_slots && (to != nullptr || from != nullptr)) return {};
  if (to != nullptr && mine && query.missing > 0) {
    if (query.existing > 0) return {Route::Kind::kKeysAreSplit};
    if (to->id == core_->self()) return {};  // from an older nodes.conf; ASK would lead back here
    return {Route::Kind::kAsk, slot, to};
  }
  if (from != nullptr && session.asking) {
    if (query.several_keys && query.missing > 0) return {Route::Kind::kKeysAreSplit};
    return {};
  }
  if (mine) return {};
  return {Route::Kind::kMoved, slot, owner};
}

}  // namespace tessera
