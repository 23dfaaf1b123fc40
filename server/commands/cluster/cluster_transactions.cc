// CLUSTER TXN: the steps of a transaction across slots (cluster/transactions/coordinator.h).
//
//   from a forwarded session, which has taken the lock:
//     READ|READLAST|PREPARE|DECIDE id time anchors work  ->  [anchor, time, replies]
//         `time` is 0 unless the work was computed from copies. `anchors` are those of the decider or of the others.
//     RELEASE id                                         ->  1 or 0
//     WAIT milliseconds type size group (key last-id)... WHICH
//                                                        ->  1 when a blocking command should try again
//         `group` is empty, or ">" and the name of a consumer group.
//         The reply is [microseconds, key] instead when the node has claimed an element. The key is null unless a
//         command of this shard alone has pushed the element at that Unix time.
//   from any node:
//     COMMIT|RESOLVE id anchor [time]                    ->  the replies, or null
//   from a backup, or for a command on all keys:
//     PAUSE [WITHIN milliseconds]                        ->  OK when no transaction runs any more, or TRYAGAIN
//     PAUSEDB [WITHIN milliseconds]                      ->  the same for the selected database
//     RESUME                                             ->  1 if the pause has lasted until now, or 0
//   from a query over all shards, on any connection:
//     PAUSE id                                           ->  1, or 0 while it waits for its turn
//     RESUME id                                          ->  1 or 0, as above
//   in the replication stream and the AOF:
//     SAVE id record, ERASE id
#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/admission.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/commands/cluster/cluster.h"
#include "server/commands/data.h"
#include "server/config/config.h"
#include "server/config/wait_limit.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/reply_later.h"
#include "server/rows/request_keys.h"
#include "server/store/stream_object.h"

namespace tessera::cluster_commands {
namespace {

using transactions::Id;
using transactions::Mode;
using transactions::Participant;
using transactions::TransactionShell;
using transactions::Verb;

constexpr const char* kNodeIsReplica = "CLUSTERDOWN The node is a replica";

uint64_t NumberArgument(const CommandContext& ctx, size_t index) {
  return protocol::ParseUint64(ctx.argv[index]).value_or(0);
}

// The reply then waits until all earlier writes are committed.
void AwaitCommit(CommandContext& ctx) { ctx.services.commits.ShowOtherKey(); }

void RunStep(CommandContext& ctx, TransactionShell& shell, Verb verb) {
  const Id id(ctx.argv[3]);
  const bool is_computed = ctx.argv[4] != "0";
  const auto* lock = shell.participant().HeldLock(id);
  if (lock == nullptr) return ctx.reply.Error("CLUSTERDOWN The transaction has lost its locks");
  cluster::Slot anchor = 0;
  const Error refusal = transactions::Admit(ctx, *lock, ctx.argv[6], is_computed, anchor);
  // A refusal may show that a key is missing, or has changed.
  if (refusal || transactions::ShowsUncommitted(ctx.services, ctx.argv[6])) AwaitCommit(ctx);
  if (refusal) return ctx.reply.Error(refusal.text());
  if (lock->mode == Mode::kWrite) anchor = shell.participant().Pin(id, anchor);

  std::string work;
  transactions::AppendItem(work, transactions::Item::kSettings, 0,
                           {is_computed ? ctx.argv[4] : NumberText(ctx.now.unix_ms), NumberText(ctx.reply.version())});
  work += ctx.argv[6];
  std::vector<cluster::Slot> peers = cluster::transactions::DecodeSlots(ctx.argv[5]);
  const auto replies = shell.For(ctx.session, [&](Participant& participant) -> std::optional<std::string> {
    if (verb == Verb::kDecide) return participant.Decide(id, std::move(peers), work, is_computed);
    if (verb != Verb::kPrepare) return shell.Run(ctx.session, work);
    return peers.size() == 1 && participant.Prepare(id, peers[0], std::move(work)) ? std::optional("") : std::nullopt;
  });
  if (verb == Verb::kReadLast) shell.participant().Release(id);
  if (!replies) return ctx.reply.Error(verb <= Verb::kReadLast ? transactions::kTooLarge : kSyntaxError);
  ctx.reply.Array(3);
  ctx.reply.Integer(anchor);
  ctx.reply.Integer(ctx.now.unix_ms);
  ctx.reply.Bulk(*replies);
}

void AnswerForAnchor(CommandContext& ctx, TransactionShell& shell, Verb verb) {
  const cluster::Core& core = ctx.services.cluster->core();
  const auto anchor = static_cast<cluster::Slot>(NumberArgument(ctx, 4) % cluster::kSlotCount);
  if (core.OwnerOf(anchor) != &core.me()) return ctx.reply.Error("CLUSTERDOWN The node does not own that slot");
  if (shell.HasLostDisk()) return ctx.reply.Error("CLUSTERDOWN The primary cannot write to its disk");
  const Id id(ctx.argv[3]);
  const auto answer = [&](Participant& participant) {
    return verb == Verb::kCommit ? participant.Commit(id, anchor, ctx.session.is_forwarded())
                                 : participant.Resolve(id, anchor);
  };
  const auto replies =
      shell.For(ctx.session, answer, ctx.argv.size() > 5 ? protocol::ParseInt64(ctx.argv[5]) : std::nullopt);
  if (replies) return ctx.reply.Bulk(*replies);
  // A primary that was replaced unnoticed would not know the transaction either. It cannot commit this change.
  if (!shell.participant().HasRecord(id)) shell.Erase(id);
  ctx.reply.Null();
}

// One consumer of a group is woken at a time, because it may read all new entries.
bool ClaimEntries(CommandContext& ctx, TransactionShell& shell, const store::Object* value, std::string_view key,
                  std::string_view group_argument) {
  const auto* stream = static_cast<const store::Stream*>(value);
  const store::StreamGroup* group =
      stream != nullptr && !group_argument.empty() ? stream->FindGroup(group_argument.substr(1)) : nullptr;
  return group == nullptr ||
         (group->last_id() < stream->last_id() && shell.claims().Add(ctx.session, key, group_argument, 1));
}

void ReplyWithClaim(CommandContext& ctx, TransactionShell& shell, std::string_view key) {
  ctx.reply.Array(2);
  ctx.reply.Integer(UnixUs());
  // The pushes of one transaction reach their shards in any order.
  if (ctx.services.blocked_keys.IsTryingAgain(ctx.session) && !shell.HasMadeLatestChange()) {
    ctx.reply.Bulk(key);
  } else {
    ctx.reply.Null();
  }
}

void WaitForKeys(CommandContext& ctx, TransactionShell& shell) {
  KeyWait wait = {.type = static_cast<store::Type>(NumberArgument(ctx, 4)),
                  .size_min = std::max<uint64_t>(NumberArgument(ctx, 5), 1)};
  if (!ReadTimeout(ctx, ctx.argv[3], TimeoutUnit::kMilliseconds, wait.deadline_us)) return;
  wait.wakes_on_loss = wait.type == store::Type::kStream;
  const cluster::Core& core = ctx.services.cluster->core();
  std::vector<std::string_view> keys;
  for (size_t i = 7; i + 1 < ctx.argv.size(); i += 2) {
    const std::string_view key = keys.emplace_back(ctx.argv[i]);
    if (const cluster::Slot slot = ctx.services.keyspace.SlotOf(key);
        !core.me().slots[slot] && core.ImportingFrom(slot) == nullptr)
      return ctx.reply.Integer(1);
    const store::EntryRef entry = ctx.db().Lookup(key, {.touch = store::Touch::kNo});
    if (!CheckReadable(ctx, entry)) return;
    const store::Object* value = entry && entry.type() == wait.type ? entry.object() : nullptr;
    if (wait.type == store::Type::kStream) {
      const bool has_changed =
          transactions::LastIdOf(value) != ctx.argv[i + 1] || ctx.services.blocked_keys.IsTryingAgain(ctx.session);
      if (has_changed && ClaimEntries(ctx, shell, value, key, ctx.argv[6])) return ctx.reply.Integer(1);
    } else if (value != nullptr && value->size() >= wait.size_min &&
               shell.claims().Add(ctx.session, key, "", value->size())) {
      return ReplyWithClaim(ctx, shell, key);
    }
  }
  wait.keys = keys;
  ctx.BlockOnKeys(wait);
}

void PauseTransactions(CommandContext& ctx, TransactionShell& shell) {
  const auto refusal = [&core = ctx.services.cluster->core(), &shell] {
    return core.me().is(cluster::kReplica) ? kNodeIsReplica : shell.turns().StuckError();
  };
  if (ctx.services.cluster->core().me().is(cluster::kReplica) || shell.turns().has_stuck_slots())
    return ctx.reply.Error(refusal());
  const auto databases =
      ctx.argv[2] == "PAUSEDB" ? transactions::OnlyDatabase(ctx.session.db) : transactions::kAllDatabases;
  if (shell.Pause(ctx.session, databases)) return ctx.reply.Ok();
  const bool is_brief = ctx.argv.size() > 3;
  const auto reply = [&shell, refusal, is_brief](Session& session, WakeReason reason) {
    if (reason == WakeReason::kReady) return session.reply.Ok();
    if (reason != WakeReason::kTimeout) return session.reply.Error(refusal());
    shell.EndPause(session);
    session.reply.Error(is_brief ? std::string(transactions::kLockedByOther) : OverdueError(Obstacle::Reason::kLock));
  };
  int64_t limit_ms = WaitLimitMs(ctx.config.cluster_node_timeout);
  if (is_brief) limit_ms = std::clamp<int64_t>(protocol::ParseInt64(ctx.argv[4]).value_or(0), 0, limit_ms);
  Defer(ctx, BlockKind::kOwnWork, ctx.now.mono_us + limit_ms * 1000, reply);
}

void PauseForQuery(CommandContext& ctx, TransactionShell& shell) {
  const Id id = fmt::format("query:{}", ctx.argv[3]);
  if (ctx.argv[2] == "RESUME") return ctx.reply.Integer(shell.participant().Release(id));
  // Leases do not end on a replica, so the lock would stay if the query's RESUME were lost.
  if (ctx.services.cluster->core().me().is(cluster::kReplica)) return ctx.reply.Error(kNodeIsReplica);
  shell.MarkUsed();
  if (shell.participant().Knows(id)) return ctx.reply.Integer(shell.participant().HeldLock(id) != nullptr);
  // Otherwise the query would keep the earlier shards paused while it asks again.
  if (shell.turns().has_stuck_slots()) return ctx.reply.Error(shell.turns().StuckError());
  cluster::transactions::Locks::Request lock = {transactions::ListOf(~cluster::SlotSet()), Mode::kPause};
  if (const size_t at = id.find('@'); at != Id::npos)
    if (const int db = DatabaseIn(id.substr(at + 1), ctx.keyspace.database_count(), -1); db >= 0)
      lock.databases = transactions::OnlyDatabase(db);
  ctx.reply.Integer(shell.participant().Lock(id, std::move(lock)));
}

void ReplayRecord(CommandContext& ctx) {
  const bool saves = ctx.argv[2] == "SAVE" && ctx.argv.size() == 5;
  const auto record = saves ? cluster::transactions::Record::Decode(ctx.argv[4]) : std::nullopt;
  if (!record && (ctx.argv[2] != "ERASE" || ctx.argv.size() != 4)) return ctx.reply.Error(kSyntaxError);
  // A single server may follow a node of a cluster, or load its files.
  if (ctx.services.cluster != nullptr) ctx.services.cluster->transactions().Replay(Id(ctx.argv[3]), record);
  ctx.reply.Ok();
}

}  // namespace

uint64_t FindTransactionFlags(const Services& services, Argv argv) {
  if (services.cluster == nullptr || argv.size() < 4 || argv[2] == "WAIT" || argv[2].starts_with("PAUSE") ||
      argv[2] == "RESUME")
    return kTransactionFlags & ~kMayReplicate;
  // Reads go on while writes are paused.
  const auto* lock = services.cluster->transactions().participant().HeldLock(Id(argv[3]));
  const bool only_reads = lock != nullptr && (lock->mode == Mode::kRead || argv[2] == "RELEASE");
  return only_reads ? kTransactionFlags & ~kMayReplicate : kTransactionFlags;
}

void TransactionStep(CommandContext& ctx) {
  ctx.PropagateNothing();
  if (ctx.session.kind == SessionKind::kPrimary || ctx.session.kind == SessionKind::kLoader) return ReplayRecord(ctx);
  if (ctx.services.cluster == nullptr) return ctx.reply.Error("ERR This instance has cluster support disabled");
  if (ctx.session.kind != SessionKind::kNormal) return ctx.reply.Error(kSyntaxError);
  TransactionShell& shell = ctx.services.cluster->transactions();
  const std::string_view name = ctx.argv[2];
  const size_t count = ctx.argv.size();
  const bool is_forwarded = ctx.session.is_forwarded();
  if (name.starts_with("PAUSE") && (count == 3 || (count == 5 && ctx.argv[3] == "WITHIN")))
    return PauseTransactions(ctx, shell);
  if (name == "RESUME" && count == 3) return ctx.reply.Integer(shell.EndPause(ctx.session));
  if ((name == "PAUSE" || name == "RESUME") && count == 4) return PauseForQuery(ctx, shell);

  const auto verb = static_cast<Verb>(std::ranges::find(transactions::kVerbNames, name) - transactions::kVerbNames);
  const bool releases = verb == Verb::kRelease && count == 4 && is_forwarded;
  // The client has the lock, and this step ends it.
  if (verb >= Verb::kDecide && verb <= Verb::kRelease) shell.claims().End(ctx.session.id);
  const auto* lock = count >= 4 && verb != Verb::kCommit && verb != Verb::kResolve
                         ? shell.participant().HeldLock(Id(ctx.argv[3]))
                         : nullptr;
  const bool only_reads = name == "WAIT" || (lock != nullptr && lock->mode == Mode::kRead);
  if (const std::string_view reason = shell.Unavailability(only_reads ? Mode::kRead : Mode::kWrite); !reason.empty()) {
    if (releases) shell.participant().Abandon(Id(ctx.argv[3]));
    return ctx.reply.Error(reason);
  }
  if (!only_reads) AwaitCommit(ctx);
  if (releases) return ctx.reply.Integer(shell.participant().Release(Id(ctx.argv[3])));
  if (verb <= Verb::kDecide && count == 7 && is_forwarded) return RunStep(ctx, shell, verb);
  if ((verb == Verb::kCommit || verb == Verb::kResolve) && (count == 5 || count == 6))
    return AnswerForAnchor(ctx, shell, verb);
  if (name == "WAIT" && count >= 9 && is_forwarded) return WaitForKeys(ctx, shell);
  ctx.reply.Error(kSyntaxError);
}

}  // namespace tessera::cluster_commands
