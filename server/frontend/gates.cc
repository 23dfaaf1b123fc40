#include "server/frontend/gates.h"

#include <fmt/core.h>

#include <algorithm>

#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/eviction.h"
#include "server/execution/execution_unit.h"
#include "server/execution/permissions.h"
#include "server/replication/migrator.h"
#include "server/replication/replication.h"
#include "server/rows/command_table.h"
#include "server/scripting/scripts.h"
#include "server/shards/shards.h"
#include "server/store/packed.h"

namespace tessera {
namespace {

// Only string values may exceed kPackedStringBytesMax.
bool HasOverlongElement(const CommandRow& row, std::span<const std::string_view> argv) {
  switch (row.group) {
    case Group::kList:
    case Group::kSet:
    case Group::kSortedSet:
    case Group::kHash:
    case Group::kGeo:
    case Group::kStream:
    case Group::kArray:
      return std::ranges::any_of(argv, [](std::string_view arg) { return arg.size() > store::kPackedStringBytesMax; });
    default:
      return false;
  }
}

// The command's flags for these arguments. Scripts declare their own.
uint64_t FlagsOf(const Services& services, const CommandRow& row, std::span<const std::string_view> argv) {
  return row.find_flags == nullptr ? row.flags : row.find_flags(services, argv);
}
[[gnu::noinline]] uint64_t FlagsOf(const Services& services, const CommandRow& row,
                                   const std::vector<std::string>& queued) {
  if (row.find_flags == nullptr) return row.flags;
  return row.find_flags(services, std::vector<std::string_view>(queued.begin(), queued.end()));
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
  constexpr std::string_view kAllowed[] = {"command", "config", "failover", "info", "role", "shutdown"};
  if (row.group == Group::kCluster || row.group == Group::kConnection)
    return !row.has(kReadOnly | kWrite | kShowsAnyKey);
  const CommandRow* parent = commands.ParentOf(row);
  return std::ranges::count(kAllowed, (parent != nullptr ? *parent : row).name) != 0;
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
  return row.name.starts_with("copy-") || row.has(kMovesSlots | kAsking) || (session.asking && row.name == "del");
}

// A quick test for whether Gates::RefusalOfAnyWrite can find anything.
bool MayRefuseWrites(const Services& services) {
  return services.group != nullptr || services.commits.on() || services.replication.is_replica() ||
         services.config.min_replicas_to_write != 0 || !services.durability.WriteRefusal().empty();
}

constexpr const char* kCatchingUp = "LOADING This node is catching up with the shared settings";
constexpr const char* kNoKeysForReplicas = "ERR Replica can't interact with the keyspace";

}  // namespace

[[gnu::flatten]] Gates::Verdict Gates::Judge(Session& session, const CommandRow& row, Argv argv, int64_t now_us,
                                             Error& refusal) {
  if (IsUnderWay(session, row, argv)) [[unlikely]] {
    if (services_.cluster != nullptr)
      refusal = services_.cluster->transactions().RefusalInPlaceOfWaiting(session, row, argv);
    return refusal ? Verdict::kRefuse : Verdict::kHoldBack;
  }
  if (Error why = Refusal(session, row, argv)) [[unlikely]] {
    refusal = std::move(why);
    return Verdict::kRefuse;
  }
  return IsPaused(session, row, argv, now_us / 1000) ? Verdict::kHoldBack : Verdict::kPass;
}

// Repeats the checks of Judge that depend on a read's keys. The others cannot change during a read run.
[[gnu::flatten]] bool Gates::PassesAgain(Session& session, const CommandRow& row, Argv argv) {
  return !IsUnderWay(session, row, argv) && services_.permissions.Allows(session, row, argv) &&
         !Redirection(session, row, argv);
}

Error Gates::Refusal(Session& session, const CommandRow& row, std::span<const std::string_view> argv) {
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
  const uint64_t flags = FlagsOf(services_, row, argv);
  // EXEC is checked with the flags of its queued commands.
  const bool exec = row.has(kEndsTransaction) && session.transaction.open && !session.transaction.failed;
  const auto queued = [&](uint64_t flag) {
    return exec &&
           std::any_of(session.transaction.commands.begin(), session.transaction.commands.end(),
                       [&](const QueuedCommand& c) { return (FlagsOf(services_, *c.row, c.argv) & flag) != 0; });
  };
  const auto lacks = [&](uint64_t flag) {
    return (flags & flag) == 0 || (exec && std::any_of(session.transaction.commands.begin(),
                                                       session.transaction.commands.end(), [&](const QueuedCommand& c) {
                                                         return (FlagsOf(services_, *c.row, c.argv) & flag) == 0;
                                                       }));
  };
  const bool writes = (flags & kWrite) != 0 || queued(kWrite);
  // Every command evicts first. If memory is still full, only commands that need more are refused, including queuing.
  if (services_.eviction.limit() != 0 && IsFullFor(writes ? BufferedBytesOf(session, argv) : 0) &&
      ((flags & kDenyOom) != 0 || queued(kDenyOom) || (session.transaction.open && !row.has(kTransactionControl))))
    return std::string(kOutOfMemoryRefusal);
  if (session.kind == SessionKind::kNormal && (writes || row.has(kNeedsDisk))) {
    if (MayRefuseWrites(services_)) [[unlikely]]
      if (Error refusal = writes ? RefusalOfAnyWrite() : Error(services_.durability.WriteRefusal())) return refusal;
    if (writes && copy_.mode() == copy::kReadOnlyMode && !IsOfCopyOrMigration(session, row))
      return copy::kReadOnlyError;
  }
  if (static_cast<size_t>(config.proto_max_bulk_len) > store::kPackedStringBytesMax && HasOverlongElement(row, argv))
    return "ERR Elements of more than 2 GiB cannot be stored";
  if (OnlyListens(session, row)) return SubscriberRefusal(services_.commands, row);
  if (IsStale() && lacks(kStale))
    return "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";
  if ((services_.durability.loading() || services_.replication.loading()) && lacks(kLoading))
    return "LOADING Redis is loading the dataset in memory";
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

Error Gates::WriteRefusal() const {
  return copy_.mode() == copy::kReadOnlyMode ? copy::kReadOnlyError : RefusalOfAnyWrite();
}

// A new reason also belongs in MayRefuseWrites.
[[gnu::noinline]] Error Gates::RefusalOfAnyWrite() const {
  if (std::string disk = services_.durability.WriteRefusal(); !disk.empty()) return disk;
  if (services_.group != nullptr)
    if (Error refusal = services_.group->WriteRefusal()) return refusal;
  if (services_.commits.on())
    if (const std::string_view refusal = services_.bus->SyncWriteRefusal(); !refusal.empty())
      return {ErrorCode::kNotServedHere, std::string(refusal)};
  const Replication& replication = services_.replication;
  if (!replication.is_replica() && !replication.EnoughReplicasToWrite() &&
      (services_.cluster == nullptr || !services_.cluster->IsSpare()))
    return "NOREPLICAS Not enough good replicas to write.";
  if (replication.is_replica() && services_.config.replica_read_only)
    return "READONLY You can't write against a read only replica.";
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
  return services_.eviction.limit() != 0 && services_.eviction.MakeRoom(request_bytes) == Eviction::Result::kFull;
}

Route Gates::RouteOf(Session& session, const CommandRow& row, Argv argv) {
  return session.kind == SessionKind::kNormal ? services_.cluster->RouteOf(session, row, argv) : Route();
}

bool Gates::HasAllKeys() const { return services_.shards.HasAllKeys(); }

bool Gates::IsLocked(const CommandRow& row, Argv argv) { return services_.cluster->transactions().IsLocked(row, argv); }

Error Gates::Redirection(Session& session, const CommandRow& row, Argv argv) {
  if (session.kind != SessionKind::kNormal) return {};
  if (services_.cluster != nullptr) {
    const Route route = services_.cluster->RouteOf(session, row, argv);
    return route.is_local() ? Error() : ReplyFor(services_.cluster->core(), route, session);
  }
  if (services_.group != nullptr && MayReadData(row))
    if (std::string refusal = services_.group->ReadRefusal(); !refusal.empty()) return refusal;
  const Replication& replication = services_.replication;
  const bool elsewhere = row.has(kWrite) || (row.has(kReadOnly) && !session.readonly);
  if (!session.follows || !elsewhere || row.keys.empty() || !replication.is_replica()) return {};
  return fmt::format("REDIRECT {}:{}", replication.primary_host(), replication.primary_port());
}

bool Gates::IsUnderWay(const Session& session, const CommandRow& row, std::span<const std::string_view> argv) const {
  return services_.migrator.HoldsBack(session, row, argv) ||
         (services_.cluster != nullptr && (services_.cluster->exports().HoldsBack(session, row, argv) ||
                                           services_.cluster->transactions().HoldsBack(session, row, argv)));
}

bool Gates::ImportWaits(int64_t now_ms) {
  return services_.clients.writes_paused(now_ms) || services_.cluster->imports().WaitsForScript();
}

std::string Gates::ImportRefusal(Session& source, const CommandRow& row, Argv argv) {
  const bool full = IsFullFor(BufferedBytesOf(source, argv));  // first, because it may end the import
  std::string refusal = services_.cluster->imports().Admit(source, row, argv);
  if (refusal.empty())
    refusal = services_.permissions.Refusal(source, row, argv, source.db, Permissions::Context::kNone);
  if (!refusal.empty()) return refusal;
  return full ? std::string(kOutOfMemoryRefusal) : RefusalOfAnyWrite().text();
}

void Gates::EndImport(Session& session, std::string_view why) { services_.cluster->imports().Fail(session, why); }

bool Gates::IsPaused(const Session& session, const CommandRow& row, std::span<const std::string_view> argv,
                     int64_t now_ms) const {
  if (!services_.clients.any_pause() || session.kind != SessionKind::kNormal || row.has(kWhilePaused)) return false;
  if (services_.clients.all_paused(now_ms)) return true;
  if (!services_.clients.writes_paused(now_ms)) return false;
  const auto may_write = [this](const CommandRow& command, const auto& arguments) {
    return command.can_write() && (FlagsOf(services_, command, arguments) & (kWrite | kMayReplicate)) != 0;
  };
  if (may_write(row, argv)) return true;
  return row.has(kEndsTransaction) && session.transaction.open &&
         std::any_of(session.transaction.commands.begin(), session.transaction.commands.end(),
                     [&](const QueuedCommand& c) { return may_write(*c.row, c.argv); });
}

}  // namespace tessera
