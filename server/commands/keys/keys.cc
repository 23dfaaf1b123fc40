// Commands on keys of any type: deleting, naming, copying, moving between databases, and emptying databases.
#include <algorithm>
#include <optional>
#include <utility>

#include "server/base/slice.h"
#include "server/cluster/database_swap.h"
#include "server/cluster/databases.h"
#include "server/commands/data.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/execution_unit.h"
#include "server/execution/reply_later.h"
#include "server/memory/lazy_free.h"
#include "server/records/activity_log.h"
#include "server/records/stats.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/replication.h"
#include "server/values/types.h"

namespace tessera {
namespace {

using store::EntryRef;

// DEL and UNLINK are one: a large value is always freed on another thread.
void Delete(CommandContext& ctx) {
  int64_t deleted = 0;
  for (std::string_view key : ctx.argv.subspan(1)) {
    if (!ctx.db().Erase(key)) continue;
    KeepAliveAt(ctx, static_cast<size_t>(deleted++));
    ctx.Notify('g', "del", key);
  }
  ctx.reply.Integer(deleted);
}

void Del(CommandContext& ctx) { Delete(ctx); }
void Unlink(CommandContext& ctx) { Delete(ctx); }

void Exists(CommandContext& ctx) {
  int64_t found = 0;
  for (std::string_view key : ctx.argv.subspan(1)) found += ctx.FindUntouched(key) ? 1 : 0;
  ctx.reply.Integer(found);
}

void TypeOf(CommandContext& ctx) {
  const EntryRef entry = ctx.FindUntouched(ctx.argv[1]);
  ctx.reply.SimpleString(entry ? entry.type_name() : "none");
}

void Touch(CommandContext& ctx) {
  const bool no_touch = std::exchange(ctx.session.no_touch, false);  // whoever says TOUCH means it
  int64_t found = 0;
  for (std::string_view key : ctx.argv.subspan(1)) found += ctx.Find(key) ? 1 : 0;
  ctx.session.no_touch = no_touch;
  ctx.reply.Integer(found);
}

// Whether a live key stands in a database that need not be the selected one.
bool ExistsIn(CommandContext& ctx, int db, std::string_view key) {
  const auto viewer = IsReplay(ctx.session) ? store::Viewer::kPrimary : store::Viewer::kClient;
  return static_cast<bool>(ctx.keyspace.db(db).Lookup(key, {store::Touch::kNo, viewer}));
}

void RenameTo(CommandContext& ctx, bool replace) {
  const std::string_view from = ctx.argv[1], to = ctx.argv[2];
  const store::EntryRef source = ctx.FindForWrite(from);
  if (!source) return ctx.reply.Error(kNoSuchKey);
  // The types that go to disk have no hooks for a rename.
  const TypeDescriptor* type = source.type() == store::Type::kModule && !source.is_on_disk()
                                   ? &static_cast<const ModuleValue*>(source.object())->descriptor()
                                   : nullptr;
  if (from == to) return replace ? ctx.reply.Ok() : ctx.reply.Integer(0);
  if (!replace && ctx.FindForWrite(to)) return ctx.reply.Integer(0);
  if (type != nullptr && type->rename_refusal != nullptr)
    if (const std::string_view refusal = type->rename_refusal(ctx, from); !refusal.empty())
      return ctx.reply.Error(refusal);
  const bool replaces = ctx.TellsOfNewKeys() && ExistsIn(ctx, ctx.session.db, to);
  if (!ctx.db().MoveEntry(from, ctx.db(), to)) return ctx.reply.Error(kOutOfMemory);
  if (replaces) ctx.Notify('n', "new", to);
  ctx.Notify('g', "rename_from", from);
  ctx.Notify('g', "rename_to", to);
  if (type != nullptr && type->renamed != nullptr) type->renamed(ctx, from, to);
  replace ? ctx.reply.Ok() : ctx.reply.Integer(1);
}

void Rename(CommandContext& ctx) { RenameTo(ctx, true); }
void RenameNx(CommandContext& ctx) { RenameTo(ctx, false); }

void Copy(CommandContext& ctx) {
  int target = ctx.session.db;
  bool replace = false;
  protocol::ArgReader args(ctx.argv, 3);
  while (args.HasNext()) {
    if (args.Check("REPLACE")) {
      replace = true;
    } else if (args.Check("DB", 1)) {
      if (!ReadDatabase(ctx, args.Next(), target)) return;
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) return ctx.reply.Error(args.error());
  const std::string_view from = ctx.argv[1], to = ctx.argv[2];
  if (target == ctx.session.db && from == to) return ctx.reply.Error(kSameObject);
  if (!ctx.Find(from)) return ctx.reply.Integer(0);
  const bool replaces = (!replace || ctx.TellsOfNewKeys()) && ExistsIn(ctx, target, to);
  if (!replace && replaces) return ctx.reply.Integer(0);
  if (!ctx.db().CopyEntry(from, ctx.keyspace.db(target), to)) return ctx.reply.Error(kOutOfMemory);
  if (replaces) ctx.NotifyIn(target, 'n', "new", to);
  ctx.NotifyIn(target, 'g', "copy_to", to);
  ctx.reply.Integer(1);
}

void MoveKey(CommandContext& ctx) {
  const bool replace = ctx.argv.size() == 4 && protocol::EqualsIgnoreCase(ctx.argv[3], "REPLACE");
  if (ctx.argv.size() > 3 && !replace) return RefuseArity(ctx);
  if (ctx.keyspace.cluster() && DatabaseCountFor(ctx.services, ctx.session) == 1)
    return ctx.reply.Error("ERR MOVE is not allowed in cluster mode");
  const std::string_view key = ctx.argv[1];
  int target;
  if (!ReadDatabase(ctx, ctx.argv[2], target)) return;
  if (target == ctx.session.db) return ctx.reply.Error(kSameObject);
  if (!ctx.FindForWrite(key)) return ctx.reply.Integer(0);
  const bool replaces = ExistsIn(ctx, target, key);
  if (replaces && !replace) return ctx.reply.Integer(0);
  if (!ctx.db().MoveEntry(key, ctx.keyspace.db(target), key)) return ctx.reply.Error(kOutOfMemory);
  if (replaces) {
    ctx.PropagateIn(target, {"DEL", key});
    ctx.NotifyIn(target, 'n', "new", key);
  }
  if (replace) ctx.PropagateIn(ctx.session.db, ctx.argv.first(3));  // only Valkey 9.2 knows REPLACE
  ctx.Notify('g', "move_from", key);
  ctx.NotifyIn(target, 'g', "move_to", key);
  ctx.reply.Integer(1);
}

void SwapDb(CommandContext& ctx) {
  if (ctx.keyspace.cluster())
    if (const Error error = database_swap::Refusal(ctx)) return ctx.reply.Error(error.text());
  protocol::ArgReader args(ctx.argv);
  const int first = args.NextInt<int>("ERR invalid first DB index");
  const int second = args.NextInt<int>("ERR invalid second DB index");
  if (!args.ok()) return ctx.reply.Error(args.error());
  const int count = ctx.keyspace.database_count();
  if (first < 0 || first >= count || second < 0 || second >= count) return ctx.reply.Error(kDbOutOfRange);
  if (first != second) ctx.keyspace.Swap(first, second);
  ctx.PropagateAlways();
  ctx.reply.Ok();
}

// SYNC: the reply comes when the memory has been given back; the loop goes on with others meanwhile.
enum class FlushReply : uint8_t { kAtOnce, kWhenFreed };

std::optional<FlushReply> ReadFlushType(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv);
  FlushReply when = ctx.config.lazyfree_lazy_user_flush ? FlushReply::kAtOnce : FlushReply::kWhenFreed;
  if (args.Check("SYNC")) {
    when = FlushReply::kWhenFreed;
  } else if (args.Check("ASYNC")) {
    when = FlushReply::kAtOnce;
  } else if (args.HasNext()) {
    args.SyntaxError();
  }
  args.ExpectEnd();
  if (args.ok()) return when;
  ctx.reply.Error(args.error());
  return std::nullopt;
}

bool FlushMayWait(const CommandContext& ctx) {
  return ctx.session.kind == SessionKind::kNormal && ctx.session.link != nullptr &&
         ctx.session.reply_mode == ReplyMode::kOn && !ctx.services.unit.nested();
}

void ReplyToFlush(CommandContext& ctx, FlushReply when) {
  const bool may_wait = FlushMayWait(ctx);
  const Durability& durability = ctx.services.durability;
  const auto reply = [](Session& session, WakeReason) { session.reply.Ok(); };
  if (!may_wait || (when != FlushReply::kWhenFreed && !durability.is_saving_flush())) return ctx.reply.Ok();
  if (when != FlushReply::kWhenFreed)
    return DeferUntil(ctx, 0, [&durability] { return !durability.is_saving_flush(); }, reply);
  bool more = true;
  for (const Slice slice; more && !slice.IsOver();) more = ctx.keyspace.FreeStep();
  if (!more && ctx.services.lazy_free.pending() == 0 && !durability.is_saving_flush()) return ctx.reply.Ok();
  Defer(ctx, BlockKind::kFreeing, 0, reply);
}

// Returns true if a type will reply in place of the command.
bool AnnounceFlushOfFirstDatabase(CommandContext& ctx) {
  return std::ranges::any_of(ctx.services.types.list(), [&ctx](const TypeDescriptor* type) {
    return type->flushing != nullptr && type->flushing(ctx);
  });
}

void RecordFlush(const CommandContext& ctx, const char* event, uint64_t keys) {
  if (ctx.session.kind != SessionKind::kNormal) return;
  ActivityLog& activity = ctx.services.activity;
  activity.AddEvent(event);
  constexpr uint64_t kKeysMin = 1000;  // a small flush must not hide a large one
  if (keys < kKeysMin || ctx.session.id == activity.restore_client_id) return;
  const Stats& stats = ctx.services.stats;
  activity.last_flush = {ctx.now.mono_us, keys, stats.keyspace_hits, stats.keyspace_misses};
}

void FlushDb(CommandContext& ctx) {
  const auto when = ReadFlushType(ctx);
  if (!when) return;
  const bool answered = ctx.session.db == 0 && AnnounceFlushOfFirstDatabase(ctx);
  RecordFlush(ctx, "FLUSHDB deleted all keys of a database", ctx.db().size());
  ctx.db().Flush();
  if (copy::TargetState state(ctx.keyspace); state.is_active()) state.Clear();  // a copy must start again
  ctx.PropagateAlways();
  if (!answered) ReplyToFlush(ctx, *when);
}

void FlushAll(CommandContext& ctx) {
  const auto when = ReadFlushType(ctx);
  if (!when) return;
  const bool answered = AnnounceFlushOfFirstDatabase(ctx);
  uint64_t keys = 0;
  for (int db = 0; db < ctx.keyspace.database_count(); ++db) keys += ctx.keyspace.db(db).size();
  RecordFlush(ctx, "FLUSHALL deleted all keys", keys);
  ctx.keyspace.FlushAll();
  if (copy::TargetState state(ctx.keyspace); state.is_active()) state.Clear();
  if (ctx.session.kind != SessionKind::kLoader) {
    ctx.services.replication.AllFlushed();
    ctx.services.durability.AllFlushed();
  }
  if (!IsReplay(ctx.session) && (answered || !FlushMayWait(ctx))) ctx.services.durability.FinishSavingFlush();
  ctx.PropagateAlways();
  if (!answered) ReplyToFlush(ctx, *when);
}

// ---- rows

constexpr KeySpec kDeletesKeys[] = {{.flags = kKeyRM | kKeyDelete, .index = 1, .last_key = -1}};
constexpr std::string_view kDelTips[] = {"request_policy:multi_shard", "response_policy:agg_sum"};
constexpr KeySpec kLooksKeys[] = {{.flags = kKeyRO, .index = 1, .last_key = -1}};
constexpr HistoryEntry kExistsHistory[] = {{"3.0.3", "Several keys."}};
constexpr KeySpec kRenameKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete, .index = 1},
                                   {.flags = kKeyOW | kKeyUpdate, .index = 2}};
constexpr ArgSpec kKeyAndNewKey[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                     {.name = "newkey", .type = ArgType::kKey, .key_spec = 1}};
constexpr KeySpec kRenamenxKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete, .index = 1},
                                     {.flags = kKeyOW | kKeyInsert, .index = 2}};
constexpr HistoryEntry kRenamenxHistory[] = {{"3.2.0", "Equal names are no longer an error."}};
constexpr KeySpec kCopyKeys[] = {{.flags = kKeyRO | kKeyAccess, .index = 1},
                                 {.flags = kKeyOW | kKeyUpdate, .index = 2}};
constexpr ArgSpec kCopyArgs[] = {
    {.name = "source", .type = ArgType::kKey, .key_spec = 0},
    {.name = "destination", .type = ArgType::kKey, .key_spec = 1},
    {.name = "destination-db", .type = ArgType::kInteger, .flags = kOptional, .token = "DB"},
    {.name = "replace", .type = ArgType::kPureToken, .flags = kOptional, .token = "REPLACE"}};
constexpr ArgSpec kMoveArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "db", .type = ArgType::kInteger},
    {.name = "replace", .type = ArgType::kPureToken, .flags = kOptional, .token = "REPLACE", .since = "9.2.0"}};
constexpr ArgSpec kSwapdbArgs[] = {{.name = "index1", .type = ArgType::kInteger},
                                   {.name = "index2", .type = ArgType::kInteger}};
constexpr ArgSpec kFlushType[] = {{.name = "async", .type = ArgType::kPureToken, .token = "ASYNC", .since = "4.0.0"},
                                  {.name = "sync", .type = ArgType::kPureToken, .token = "SYNC", .since = "6.2.0"}};
constexpr ArgSpec kFlushdbArgs[] = {
    {.name = "flush-type", .type = ArgType::kOneOf, .flags = kOptional, .children = kFlushType}};
constexpr std::string_view kFlushdbTips[] = {"request_policy:all_shards", "response_policy:all_succeeded"};
constexpr HistoryEntry kFlushHistory[] = {{"4.0.0", "`ASYNC`."}, {"6.2.0", "`SYNC`."}};

constexpr CommandRow kKeysTable[] = {
    {.name = "del",
     .arity = -2,
     .flags = kWrite | kIgnoresValues,
     .acl = kAclKeyspace,
     .handler = Del,
     .keys = kDeletesKeys,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(N) for N keys; large values are freed on another thread.",
     .summary = "Deletes keys.",
     .args = kSomeKeys,
     .tips = kDelTips,
     .across = {.merging = Merging::kSum,
                .splitting = {.step = 1},
                .needs = Needs::kType,
                .owners_reply = true,
                .repetition = Repetition::kForEachKey}},
    {.name = "unlink",
     .arity = -2,
     .flags = kWrite | kFast | kIgnoresValues,
     .acl = kAclKeyspace,
     .handler = Unlink,
     .keys = kDeletesKeys,
     .group = Group::kGeneric,
     .since = "4.0.0",
     .complexity = "O(1) per key; the memory is freed in the background.",
     .summary = "Deletes keys and frees their memory in the background.",
     .args = kSomeKeys,
     .tips = kDelTips,
     .across = {.merging = Merging::kSum,
                .splitting = {.step = 1},
                .needs = Needs::kType,
                .owners_reply = true,
                .repetition = Repetition::kForEachKey}},
    {.name = "exists",
     .arity = -2,
     .flags = kReadOnly | kPlainRead | kFast | kIgnoresValues | kUntouched,
     .acl = kAclKeyspace,
     .handler = Exists,
     .keys = kLooksKeys,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(N) for N keys.",
     .summary = "Counts how many of the named keys exist.",
     .args = kSomeKeys,
     .tips = kDelTips,
     .history = kExistsHistory,
     .across = {.merging = Merging::kSum, .splitting = {.step = 1}, .needs = Needs::kType, .owners_reply = true}},
    {.name = "type",
     .arity = 2,
     .flags = kReadOnly | kPlainRead | kFast | kIgnoresValues | kUntouched,
     .acl = kAclKeyspace,
     .handler = TypeOf,
     .keys = kLooksKey,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns the type of a key's value.",
     .args = kOneKey},
    {.name = "touch",
     .arity = -2,
     .flags = kReadOnly | kFast | kIgnoresValues,
     .acl = kAclKeyspace,
     .handler = Touch,
     .keys = kLooksKeys,
     .group = Group::kGeneric,
     .since = "3.2.1",
     .complexity = "O(N) for N keys.",
     .summary = "Marks keys as used just now and counts those that exist.",
     .args = kSomeKeys,
     .tips = kDelTips,
     .across = {.merging = Merging::kSum, .splitting = {.step = 1}, .needs = Needs::kType, .owners_reply = true}},
    {.name = "rename",
     .arity = 3,
     .flags = kWrite | kIgnoresValues,
     .acl = kAclKeyspace,
     .handler = Rename,
     .keys = kRenameKeys,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Renames a key, replacing any key that has the new name.",
     .args = kKeyAndNewKey},
    {.name = "renamenx",
     .arity = 3,
     .flags = kWrite | kFast | kIgnoresValues,
     .acl = kAclKeyspace,
     .handler = RenameNx,
     .keys = kRenamenxKeys,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Renames a key unless the new name exists.",
     .args = kKeyAndNewKey,
     .history = kRenamenxHistory},
    {.name = "copy",
     .arity = -3,
     .flags = kWrite | kDenyOom | kIgnoresValues,
     .acl = kAclKeyspace,
     .handler = Copy,
     .keys = kCopyKeys,
     .group = Group::kGeneric,
     .since = "6.2.0",
     .complexity = "O(1) for strings; O(N) for collections of N elements.",
     .summary = "Stores a copy of a value under another key.",
     .args = kCopyArgs,
     .databases = NamedDatabases::kOptionDb},
    {.name = "move",
     .arity = -3,
     .flags = kWrite | kFast | kIgnoresValues,
     .acl = kAclKeyspace,
     .handler = MoveKey,
     .keys = kReadsAndUpdatesKey,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Moves a key to another database.",
     .args = kMoveArgs,
     .databases = NamedDatabases::kSecond},
    {.name = "swapdb",
     .arity = 3,
     .flags = kWrite | kFast,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = SwapDb,
     .group = Group::kServer,
     .since = "4.0.0",
     .complexity = "O(N) for N clients that watch or wait for keys of either database.",
     .summary = "Exchanges the contents of two databases.",
     .args = kSwapdbArgs,
     .databases = NamedDatabases::kOnlyBoth,
     .across = {.forwarding = Forwarding::kAllSlots, .merging = Merging::kAllSucceed}},
    {.name = "flushdb",
     .arity = -1,
     .flags = kWrite,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = FlushDb,
     .group = Group::kServer,
     .since = "1.0.0",
     .complexity = "O(1) for the caller; the N keys are freed in the background.",
     .summary = "Deletes all keys of the selected database.",
     .args = kFlushdbArgs,
     .tips = kFlushdbTips,
     .history = kFlushHistory,
     .across = {.forwarding = Forwarding::kFlush, .merging = Merging::kAllSucceed, .owners_reply = true}},
    {.name = "flushall",
     .arity = -1,
     .flags = kWrite,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = FlushAll,
     .group = Group::kServer,
     .since = "1.0.0",
     .complexity = "O(1) for the caller; the N keys are freed in the background.",
     .summary = "Deletes all keys of all databases.",
     .args = kFlushdbArgs,
     .tips = kFlushdbTips,
     .history = kFlushHistory,
     .databases = NamedDatabases::kEvery,
     .across = {.forwarding = Forwarding::kFlush, .merging = Merging::kAllSucceed, .owners_reply = true}},
};

}  // namespace

std::span<const CommandRow> KeyCommands() { return kKeysTable; }

}  // namespace tessera
