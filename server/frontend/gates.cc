#include "server/frontend/gates.h"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>

#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/databases.h"
#include "server/cluster/failover_group.h"
#include "server/cluster/files/save_waits.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/routing/redirection.h"
#include "server/cluster/routing/router.h"
#include "server/cluster/shards/shards.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/buffer_budget.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/eviction.h"
#include "server/execution/execution_unit.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/permissions.h"
#include "server/execution/value_waits.h"
#include "server/memory/tiering/tiering.h"
#include "server/replication/migrator.h"
#include "server/replication/redirect.h"
#include "server/replication/replication.h"
#include "server/rows/command_table.h"
#include "server/scripting/scripts.h"
#include "server/store/packed.h"

namespace tessera {
namespace {

// Builds with sanitizers assert that each shortcut through the gates agrees with the full check.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr bool kChecksShortcuts = true;
#else
constexpr bool kChecksShortcuts = false;
#endif

// Only string values may exceed kPackedStringBytesMax.
bool HasOverlongElement(const CommandRow& row, std::span<const std::string_view> argv) {
  const auto is_overlong = [](std::string_view arg) { return arg.size() > store::kPackedStringBytesMax; };
  switch (row.group) {
    case Group::kList:
    case Group::kSet:
    case Group::kSortedSet:
    case Group::kHash:
    case Group::kGeo:
    case Group::kStream:
    case Group::kArray:
      return std::ranges::any_of(argv, is_overlong);
    case Group::kGeneric:
      // RENAME, COPY and RESTORE can name a collection, and the queue of expiries keeps that name as an element.
      if (row.has(kWrite) && row.keys.size() == 2) return is_overlong(argv[2]);
      return row.has(kDenyOom) && is_overlong(argv[1]);
    default:
      return false;
  }
}

// See replication/redirect.h.
[[gnu::noinline]] bool IsForPrimary(const Services& services, const Session& session, const CommandRow& row,
                                    std::span<const std::string_view> argv) {
  const RequestFlags flags = FlagsOf(services, &session.transaction, row, argv);
  return NeedsPrimary(session, flags.of_any | flags.of_definitions);
}

// The part of the client's buffered input that is this command and its transaction. Pipelined reads may follow it.
size_t BufferedBytesOf(const Session& session, std::span<const std::string_view> argv) {
  if (session.input.bytes() == 0) return 0;
  size_t bytes = session.transaction.bytes;
  for (const std::string_view argument : argv) bytes += argument.size();
  return std::min(bytes, session.input.bytes());
}

// A read, or a script or transaction that may contain one.
bool MayReadData(const CommandRow& row) { return row.has(kReadOnly) || row.find_flags != nullptr; }

// The node's users may be outdated, so it serves no data. Operators must be able to repair the cluster meanwhile, and
// scripts that start one node after the other wait for PING.
[[gnu::noinline]] bool WorksWhileCatchingUp(const CommandTable& commands, const CommandRow& row) {
  if (row.group == Group::kCluster || row.group == Group::kConnection)
    return !row.has(kReadOnly | kWrite | kShowsAnyKey | kCarriesCommands);
  const CommandRow* parent = commands.ParentOf(row);
  return (parent != nullptr ? *parent : row).has(kWhileCatchingUp);
}

bool OnlyListens(const Session& session, const CommandRow& row) {
  return session.subscribed.any() && session.reply.version() == 2 && !row.has(kWhileSubscribed);
}

[[gnu::noinline]] Error SubscriberRefusal(const CommandTable& commands, const CommandRow& row) {
  return fmt::format(
      "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
      "in this context",
      commands.FullName(row));
}

// The source of a migration sends DEL for its stale copies.
[[gnu::noinline]] bool IsOfCopyOrMigration(const Session& session, const CommandRow& row) {
  return row.has(kOfCopy | kMovesSlots | kAsking) || (session.asking && row.name == "del");
}

// A primary that has been replaced follows its successor only after it has saved that.
bool IsReplica(const Services& services) {
  return services.replication.is_replica() || (services.cluster != nullptr && services.cluster->awaits_demotion());
}

// A quick test for whether Gates::RefusalOfAnyWrite can find anything.
bool MayRefuseWrites(const Services& services) {
  return services.group != nullptr || services.commits.on() || IsReplica(services) ||
         services.config.min_replicas_to_write != 0 || services.durability.may_refuse_writes();
}

constexpr const char* kCatchingUp = "LOADING This node is catching up with the shared settings";
constexpr const char* kNoKeysForReplicas = "ERR Replica can't interact with the keyspace";

// If a SELECT failed, the rest of its transaction would run in database 0.
bool MayWriteOtherDatabase(const Session& session, const RequestFlags& flags) {
  if (session.db != 0) return flags.is_transaction || flags.has(kWrite | kMayReplicate);
  return flags.selects_other_database && session.sees_one_server();
}

}  // namespace

// Clang inlines only the direct calls of a flattened function, so each step of this path is marked.
[[gnu::flatten]] Gates::Verdict Gates::Judge(Session& session, const CommandRow& row, Argv argv, int64_t now_us,
                                             Error& refusal) {
  const Verdict verdict = JudgeInFull(session, row, argv, now_us, refusal);
  if (kChecksShortcuts && verdict == Verdict::kHoldBack) CheckClosedToReads(session, row, now_us);
  return verdict;
}

// A read that waits here must not pass on an I/O thread. The wait for memory can end at any moment, and the threads
// look for cold values themselves.
void Gates::CheckClosedToReads(const Session& session, const CommandRow& row, int64_t now_us) {
  const std::optional<Obstacle::Reason> reason = services_.clients.held().ReasonOf(session);
  if (!row.has(kReadOnly) || row.can_write() || row.find_flags != nullptr || session.follows) return;
  if (reason == Obstacle::Reason::kMemory || reason == Obstacle::Reason::kValues) return;
  // A request that is offered again keeps its place, although the one before it may have just ended.
  if (reason == Obstacle::Reason::kLongCommand && !services_.offloads.queue().delays_reads()) return;
  assert(!AreOpenToReads(now_us));
}

[[gnu::flatten]] Gates::Verdict Gates::JudgeInFull(Session& session, const CommandRow& row, Argv argv, int64_t now_us,
                                                   Error& refusal) {
  if (AwaitsNewPrimary(session, row, argv)) [[unlikely]]
    return HoldForPause(session, now_us);
  if (services_.bus != nullptr && services_.bus->holds_requests_for_save()) [[unlikely]]
    if (const Verdict verdict = JudgeUnsaved(session, row, argv, now_us, refusal); verdict != Verdict::kPass)
      return verdict;
  // This comes first, because a request is routed by where its keys are after the wait.
  if (AreKeysBusy()) [[unlikely]]
    if (const Verdict verdict = JudgeKeys(session, row, argv, now_us, refusal); verdict != Verdict::kPass)
      return verdict;
  if (Error why = Refusal(session, row, argv)) [[unlikely]] {
    refusal = std::move(why);
    return Verdict::kRefuse;
  }
  if (services_.durability.delays_writes() && RunsWrite(session, row, argv)) [[unlikely]]
    return Hold(session, Obstacle::Reason::kDisk, now_us);
  if (IsPaused(session, row, argv, now_us / 1000)) return HoldForPause(session, now_us);
  if (services_.offloads.queue().is_busy() && WaitsForLongCommand(session, row, argv, now_us)) [[unlikely]]
    return Verdict::kHoldBack;
  if (services_.buffers.is_on() && services_.buffers.MayDelay() && WaitsForMemory(session, row, argv)) [[unlikely]]
    return Hold(session, Obstacle::Reason::kMemory, now_us);
  // This comes last, because the other gates may move values to the disk.
  return services_.value_waits != nullptr ? JudgeValues(session, row, argv, refusal) : Verdict::kPass;
}

[[gnu::noinline]] Gates::Verdict Gates::JudgeValues(Session& session, const CommandRow& row, Argv argv,
                                                    Error& refusal) {
  if (session.via_proxy_port) return Verdict::kPass;
  ValueWaits& waits = *services_.value_waits;
  if (row.has(kCarriesCommands) && session.is_forwarded()) {
    const Footprint& footprint = footprints_.Begin();
    transactions::AddValuesOfWork(services_, argv.back(), footprints_);
    waits.Need(footprint);
  }
  return waits.Judge(session, row, argv, refusal);
}

[[gnu::flatten]] bool Gates::PassesAgain(Session& session, const CommandRow& row, Argv argv) {
  if (!PassesWithOtherKeys(session, row, argv)) return false;
  // A lease can end between two checks, so the shortcut is asked again.
  if (kChecksShortcuts && RefusalOf(session, row, argv, /*may_evict=*/false))
    assert(!PassesWithOtherKeys(session, row, argv));
  return true;
}

// Repeats the checks of Judge that depend on a read's keys. The others cannot change during a read run.
[[gnu::flatten]] bool Gates::PassesWithOtherKeys(Session& session, const CommandRow& row, Argv argv) {
  if (services_.offloads.queue().delays_reads()) return false;
  if (AreKeysBusy() && MustWaitForKeys(session, row, argv)) return false;
  if (services_.bus != nullptr && services_.bus->holds_requests_for_save()) return false;
  if (services_.value_waits != nullptr && services_.value_waits->NeedsDisk(session.db, row, argv)) return false;
  return services_.permissions.Allows(session, row, argv) && !Redirection(session, row, argv);
}

// It judges a read without keys.
bool Gates::AreOpenToReads(int64_t now_us) {
  static constexpr CommandRow kAnyRead = {.flags = kReadOnly};
  if (services_.bus != nullptr) services_.bus->CheckLeaseIfDue();
  if (services_.unit.under_way() || Refusal(any_client_, kAnyRead, {})) return false;
  if (services_.bus != nullptr && services_.bus->holds_requests_for_save()) return false;
  return !AreKeysBusy() && !services_.offloads.queue().delays_reads() &&
         !IsPaused(any_client_, kAnyRead, {}, now_us / 1000) &&
         !(services_.buffers.is_on() && services_.buffers.MayDelay());
}

bool Gates::ServesRead(const Session& session, uint16_t slot) const {
  if (services_.cluster != nullptr) return services_.cluster->router().ServesAnyRead(slot, session.readonly);
  if (services_.group != nullptr && services_.bus->LacksPrimaryData()) return false;
  return !NeedsPrimary(session, kReadOnly) ||
         !(services_.replication.is_replica() || services_.replication.failover().giving_way());
}

[[gnu::flatten]] Error Gates::Refusal(Session& session, const CommandRow& row, Argv argv) {
  return RefusalOf(session, row, argv, /*may_evict=*/true);
}

[[gnu::flatten]] Error Gates::RefusalOf(Session& session, const CommandRow& row, Argv argv, bool may_evict) {
  const config::Config& config = services_.config;
  if (!session.logged_in() && !row.has(kNoAuth)) return "NOAUTH Authentication required.";
  if (session.transaction.open && row.has(kNoMulti)) return "ERR Command not allowed inside a transaction";
  const auto context = session.transaction.open ? Permissions::Context::kTransaction : Permissions::Context::kNone;
  if (!session.user->unlimited()) [[unlikely]]
    if (std::string refusal = services_.permissions.Refusal(session, row, argv, session.db, context); !refusal.empty())
      return refusal;
  if (session.via_proxy_port) [[unlikely]]
    return RefusalOnProxyPort(session, row);
  if (services_.bus != nullptr || session.follows)
    if (Error redirection = Redirection(session, row, argv)) return redirection;
  if (services_.scripts.running().busy() && !row.has(kAllowBusy))
    return std::string(services_.scripts.running().BusyText());
  const RequestFlags flags = FlagsOf(services_, session.transaction.failed ? nullptr : &session.transaction, row, argv);
  const bool writes = flags.has(kWrite);
  const bool is_client = session.kind == SessionKind::kNormal;
  // Every command evicts first. If memory is still full, only commands that need more are refused, including queuing.
  const bool lacks_memory = may_evict && services_.eviction.limit() != 0 &&
                            IsFullFor(writes ? BufferedBytesOf(session, argv) : 0) &&
                            (flags.has(kDenyOom) || (session.transaction.open && !row.has(kTransactionControl)));
  const bool uses_other_database = MayWriteOtherDatabase(session, flags);
  if (writes || lacks_memory || uses_other_database) {
    // This spares an ordinary write the second look at the mode.
    const bool passes_copy = copy_.mode() != copy::kReadOnlyMode || IsOfCopyOrMigration(session, row);
    if (Error refusal = WriteRefusal({writes && is_client, lacks_memory, uses_other_database, &row, passes_copy}))
      return refusal;
  }
  if (row.has(kNeedsDisk) && is_client)
    if (Error refusal = services_.durability.WriteRefusal()) return refusal;
  if (static_cast<size_t>(config.proto_max_bulk_len) > store::kPackedStringBytesMax && HasOverlongElement(row, argv))
    return "ERR Elements of more than 2 GiB cannot be stored";
  if (OnlyListens(session, row)) return SubscriberRefusal(services_.commands, row);
  if (IsStale() && (flags.of_all & kStale) == 0)
    return "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";
  if ((services_.durability.loading() || services_.replication.loading()) && (flags.of_all & kLoading) == 0) {
    const bool uses_old_dataset = services_.replication.loads_aside() && (flags.of_definitions & kNoAsyncLoading) == 0;
    if (!uses_old_dataset) return "LOADING Redis is loading the dataset in memory";
  }
  if (services_.bus != nullptr && services_.bus->catching_up() && session.kind == SessionKind::kNormal &&
      !WorksWhileCatchingUp(services_.commands, row))
    return kCatchingUp;
  if ((session.kind == SessionKind::kReplica || session.monitoring) && row.has(kWrite | kReadOnly | kMayReplicate))
    return kNoKeysForReplicas;
  return {};
}

[[gnu::noinline]] Error Gates::RefusalOnProxyPort(const Session& session, const CommandRow& row) const {
  if (OnlyListens(session, row)) return SubscriberRefusal(services_.commands, row);
  if (services_.bus->catching_up()) return kCatchingUp;
  if (session.monitoring && row.has(kWrite | kReadOnly | kMayReplicate)) return kNoKeysForReplicas;
  return {};
}

Error Gates::WriteRefusal(const Write& write) const {
  if (write.uses_other_database && services_.cluster != nullptr)
    if (Error refusal = services_.cluster->databases().WriteRefusal()) return refusal;
  if (write.needs_memory && was_full_) return std::string(kOutOfMemoryRefusal);
  if (!write.changes_data) return {};
  if (MayRefuseWrites(services_)) [[unlikely]] {
    if (Error refusal = RefusalOfAnyWrite(write.row)) return refusal;
  } else if (kChecksShortcuts) {
    assert(!RefusalOfAnyWrite(write.row) || MayRefuseWrites(services_));
  }
  return !write.is_of_copy && copy_.mode() == copy::kReadOnlyMode ? copy::kReadOnlyError : Error();
}

[[gnu::noinline]] Error Gates::RefusalOfAnyWrite(const CommandRow* row) const {
  // READONLY sends the clients of a former primary to the new one. With MISCONF they would stay.
  const bool is_read_only = IsReplica(services_) && services_.config.replica_read_only;
  // Saves fail until the key of a damaged value is deleted, so that must stay possible.
  const bool may_repair = services_.tiering != nullptr && row != nullptr && row->has(kIgnoresValues) &&
                          services_.tiering->figures().damaged_records != 0;
  std::string disk = may_repair ? services_.durability.AofWriteRefusal() : services_.durability.WriteRefusal();
  if (!disk.empty() && !is_read_only) return disk;
  if (services_.group != nullptr)
    if (Error refusal = services_.group->WriteRefusal()) return refusal;
  if (services_.commits.on())
    if (const std::string_view refusal = services_.bus->SyncWriteRefusal(); !refusal.empty())
      return {ErrorCode::kNotServedHere, std::string(refusal)};
  const Replication& replication = services_.replication;
  if (!replication.is_replica() && !replication.EnoughReplicasToWrite() &&
      (services_.cluster == nullptr || !services_.cluster->IsSpare()))
    return "NOREPLICAS Not enough good replicas to write.";
  if (is_read_only) return "READONLY You can't write against a read only replica.";
  return {};
}

bool Gates::IsStale() const {
  const Replication& replication = services_.replication;
  return !services_.config.replica_serve_stale_data && replication.is_replica() && !replication.primary_link_up();
}

bool Gates::IsFull() {
  const Session* client = services_.unit.client();
  return IsFullFor(client != nullptr ? client->input.bytes() : 0);
}

bool Gates::IsFullFor(size_t request_bytes) {
  if (services_.eviction.limit() == 0) return was_full_ = false;
  // An undo log would keep the evicted values in memory. The gates have evicted before it began.
  if (services_.unit.tentative_run() == nullptr)
    was_full_ = services_.eviction.MakeRoom(request_bytes) == Eviction::Result::kFull;
  return was_full_;
}

Route Gates::RouteOf(Session& session, const CommandRow& row, Argv argv) {
  return session.kind == SessionKind::kNormal ? services_.cluster->RouteOf(session, row, argv) : Route();
}

bool Gates::HasAllKeys() const { return services_.shards.HasAllKeys(); }

bool Gates::HasLocks() const {
  return services_.cluster->transactions().turns().has_locks() || services_.migrator.busy();
}

bool Gates::IsLocked(const Session& session, const CommandRow& row, Argv argv) {
  if (!HasLocks()) return false;
  const Footprint& footprint = footprints_.Of(session, row, argv);
  const transactions::Turns& turns = services_.cluster->transactions().turns();
  return (turns.has_locks() && turns.IsLocked(footprint)) || services_.migrator.ObstacleTo(footprint);
}

Error Gates::Redirection(Session& session, const CommandRow& row, Argv argv) {
  if (session.kind != SessionKind::kNormal) return {};
  if (services_.cluster != nullptr) {
    const Route route = services_.cluster->RouteOf(session, row, argv);
    return route.is_local() ? Error() : ReplyFor(services_.cluster->core(), route, session);
  }
  if (services_.group != nullptr && MayReadData(row))
    if (std::string refusal = services_.group->ReadRefusal(); !refusal.empty()) return refusal;
  const Replication& replication = services_.replication;
  if (session.follows && replication.is_replica() && IsForPrimary(services_, session, row, argv))
    return RedirectToPrimary(replication);
  return services_.group != nullptr ? RefusalWithoutCopy(row) : Error();
}

Error Gates::RefusalWithoutCopy(const CommandRow& row) const {
  const bool reads_keys = row.has(kReadOnly) && !row.keys.empty();
  if (services_.group == nullptr || !reads_keys || !services_.bus->LacksPrimaryData()) return {};
  return "MASTERDOWN This replica has not received its primary's data yet";
}

// There is no primary to redirect to until FAILOVER has ended its pause.
bool Gates::AwaitsNewPrimary(const Session& session, const CommandRow& row, Argv argv) const {
  return session.follows && services_.replication.failover().giving_way() &&
         IsForPrimary(services_, session, row, argv);
}

[[gnu::noinline]] Gates::Verdict Gates::HoldForPause(Session& session, int64_t now_us) {
  services_.clients.held().Hold(session, {Obstacle::Reason::kPause}, now_us);
  return Verdict::kHoldBack;
}

[[gnu::noinline]] Gates::Verdict Gates::Hold(Session& session, Obstacle::Reason reason, int64_t now_us) {
  services_.clients.held().Hold(session, {reason}, now_us);
  return Verdict::kHoldBack;
}

// Whether a client's request would write to this node now, and not only be queued or forwarded.
[[gnu::noinline]] bool Gates::RunsWrite(const Session& session, const CommandRow& row, Argv argv) const {
  if (session.kind != SessionKind::kNormal || session.via_proxy_port) return false;
  const RequestFlags flags = FlagsOf(services_, &session.transaction, row, argv);
  return flags.has(kWrite) && (flags.is_transaction || !session.transaction.open);
}

[[gnu::noinline]] bool Gates::WaitsForLongCommand(Session& session, const CommandRow& row, Argv argv, int64_t now_us) {
  if (session.kind != SessionKind::kNormal || session.via_proxy_port) return false;
  if (session.offload != nullptr) return false;  // it has had its turn
  std::optional<Obstacle> obstacle = services_.offloads.queue().ObstacleTo(session, footprints_.Of(session, row, argv));
  return obstacle && services_.clients.held().Hold(session, *std::move(obstacle), now_us);
}

[[gnu::noinline]] bool Gates::WaitsForMemory(const Session& session, const CommandRow& row, Argv argv) {
  if (session.kind != SessionKind::kNormal || session.via_proxy_port || row.has(kWhilePaused)) return false;
  if (Offloads::HasStarted(session)) return false;  // it has its memory already
  size_t request_bytes = session.transaction.bytes;
  for (const std::string_view argument : argv) request_bytes += argument.size();
  return services_.buffers.Delays(session, footprints_.Of(session, row, argv), request_bytes);
}

[[gnu::noinline]] Gates::Verdict Gates::JudgeUnsaved(Session& session, const CommandRow& row, Argv argv, int64_t now_us,
                                                     Error& refusal) {
  const SaveWaits& waits = services_.bus->save_waits();
  if (session.kind != SessionKind::kNormal || session.via_proxy_port || !session.logged_in() ||
      !waits.MustWait(footprints_.Of(session, row, argv), RunsWrite(session, row, argv)))
    return Verdict::kPass;
  refusal = waits.Refusal();
  return refusal ? Verdict::kRefuse : Hold(session, Obstacle::Reason::kSave, now_us);
}

bool Gates::AreKeysBusy() const {
  if (services_.migrator.busy()) return true;
  ClusterShell* cluster = services_.cluster;
  return cluster != nullptr && (cluster->exports().is_holding() || cluster->transactions().is_holding());
}

std::optional<Obstacle> Gates::ObstacleToKeys(const Session& session, const Footprint& footprint) {
  if (session.kind != SessionKind::kNormal) return std::nullopt;
  if (auto obstacle = services_.migrator.ObstacleTo(footprint)) return obstacle;
  if (services_.cluster == nullptr) return std::nullopt;
  if (auto obstacle = services_.cluster->exports().ObstacleTo(footprint)) return obstacle;
  return services_.cluster->transactions().ObstacleTo(session, footprint);
}

[[gnu::noinline]] bool Gates::MustWaitForKeys(const Session& session, const CommandRow& row, Argv argv) {
  return ObstacleToKeys(session, footprints_.Of(session, row, argv)).has_value();
}

[[gnu::noinline]] Gates::Verdict Gates::JudgeKeys(Session& session, const CommandRow& row, Argv argv, int64_t now_us,
                                                  Error& refusal) {
  const Footprint& footprint = footprints_.Of(session, row, argv);
  std::optional<Obstacle> obstacle = ObstacleToKeys(session, footprint);
  if (!obstacle) return Verdict::kPass;
  if (services_.cluster != nullptr && services_.cluster->transactions().turns().IsStuck(footprint)) {
    refusal = {ErrorCode::kNotServedHere, services_.cluster->transactions().turns().StuckError()};
    return Verdict::kRefuse;
  }
  const Obstacle::Reason reason = obstacle->reason;
  if (services_.clients.held().Hold(session, *std::move(obstacle), now_us)) return Verdict::kHoldBack;
  refusal = {ErrorCode::kNotServedHere, OverdueError(reason)};
  return Verdict::kRefuse;
}

bool Gates::MustWait(const Session& session, const CommandRow& row, Argv argv, int64_t now_us) {
  ArrivalQueue& queue = services_.offloads.queue();
  return IsPaused(session, row, argv, now_us / 1000) || AwaitsNewPrimary(session, row, argv) ||
         (AreKeysBusy() && MustWaitForKeys(session, row, argv)) ||
         (queue.is_busy() && queue.DelaysBlockedClient(session, footprints_.Of(session, row, argv)));
}

bool Gates::HoldImportBack(Session& source, int64_t now_us) {
  // After the snapshot, a wait could outlast the source's pause of writes.
  if (services_.durability.delays_writes() && services_.cluster->imports().SendsSnapshot(source))
    return services_.clients.held().Hold(source, {Obstacle::Reason::kDisk}, now_us);
  if (services_.buffers.delays_writes())
    return services_.clients.held().Hold(source, {Obstacle::Reason::kMemory}, now_us);
  const bool is_paused = services_.clients.writes_paused(now_us / 1000);
  if (!is_paused && !services_.cluster->imports().WaitsForScript()) return false;
  services_.clients.held().Hold(source, {is_paused ? Obstacle::Reason::kPause : Obstacle::Reason::kScript}, now_us);
  return true;
}

std::string Gates::ImportRefusal(Session& source, const CommandRow& row, Argv argv) {
  IsFullFor(BufferedBytesOf(source, argv));  // first, because it may end the import
  std::string refusal = services_.cluster->imports().Admit(source, row, argv);
  if (refusal.empty())
    refusal = services_.permissions.Refusal(source, row, argv, source.db, Permissions::Context::kNone);
  return !refusal.empty() ? refusal : WriteRefusal({.needs_memory = true, .is_of_copy = true}).text();
}

void Gates::EndImport(Session& session, std::string_view why) { services_.cluster->imports().Fail(session, why); }

bool Gates::IsPaused(const Session& session, const CommandRow& row, std::span<const std::string_view> argv,
                     int64_t now_ms) const {
  if (!services_.clients.any_pause() || session.kind != SessionKind::kNormal || row.has(kWhilePaused)) return false;
  if (services_.clients.all_paused(now_ms)) return true;
  return services_.clients.writes_paused(now_ms) && FlagsOf(services_, &session.transaction, row, argv).may_propagate;
}

}  // namespace tessera
