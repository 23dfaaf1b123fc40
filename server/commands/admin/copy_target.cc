#include "server/commands/admin/copy_target.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "protocol/raw_reply.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/databases.h"
#include "server/commands/data.h"
#include "server/execution/command_read_ahead.h"
#include "server/execution/dispatcher.h"
#include "server/execution/execution_unit.h"
#include "server/execution/permissions.h"
#include "server/records/activity_log.h"
#include "server/replication/copy/changes.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/rows/request_keys.h"

namespace tessera {
namespace copy {
namespace {

SlotSet OwnedSlots(const Services& services) {
  if (services.replication.is_replica()) return {};
  return services.cluster != nullptr ? services.cluster->core().me().slots : ~SlotSet();
}

// The slots that have all their keys on this node, and are at the expected positions.
SlotSet ReadySlots(CommandContext& ctx, const Positions& expected) {
  SlotSet slots = OwnedSlots(ctx.services);
  if (const ClusterShell* shell = ctx.services.cluster)
    slots &= shell->core().ok() ? ~shell->core().Migrating() : SlotSet();
  return TargetState(ctx.keyspace).positions().Within(slots).SameAs(expected);
}

void RecordAndPropagate(CommandContext& ctx, std::string_view mode, const Positions& changed) {
  TargetState(ctx.keyspace).Record(mode, changed);
  ctx.keyspace.CountUse(kRecords);
  ++ctx.services.stats.dirty;
  ctx.Propagate({"COPY-RECORD", mode, changed.Encode()});
}

// Runs commands as a replica would run them, but with the client's permissions, and propagates them.
class ChangeRunner {
 public:
  ChangeRunner(CommandContext& ctx, bool of_valkey) : ctx_(ctx) {
    session_.of_valkey = of_valkey;
    session_.user = ctx.session.user;  // SORT and search check further keys themselves
  }

  // The command must have one of the `flags`.
  Error Run(const Change& change, uint64_t flags, protocol::ReplyWriter& reply) {
    if (!change.Arguments(argv_)) return std::string(kSyntaxError);
    const auto [found, row, parent] = ctx_.services.commands.Find(argv_);
    if (found != CommandTable::Found::kYes || row->handler == nullptr) return UnknownCommandText(Argv(argv_).first(1));
    if (row->arity > 0 ? std::ssize(argv_) != row->arity : std::ssize(argv_) < -row->arity)
      return ctx_.services.commands.ArityError(*row);
    if (change.db != 0 && change.db >= DatabaseCountFor(ctx_.services, ctx_.session))
      return "ERR DB index is out of range";
    if (!row->has(flags) || !Fits(*row, change.slot)) return "ERR the command cannot be part of a copy";
    if (Error refusal =
            ctx_.services.permissions.Refusal(ctx_.session, *row, argv_, change.db, Permissions::Context::kNone))
      return refusal;
    session_.db = change.db;
    ctx_.services.dispatcher.CallNested({session_, session_, reply}, *row, argv_, ctx_.now.unix_ms);
    return {};
  }

  Error Write(const Change& change) {
    const uint64_t errors = session_.reply.error_count();
    const size_t begin = session_.out.size();
    if (Error error = Run(change, kWrite | kMayReplicate, session_.reply)) return error;
    if (session_.reply.error_count() == errors) return {};
    // An error within an array, as of TS.MADD, has happened on the source too.
    std::string replies;
    protocol::MoveOutput(session_.out, session_.out.size(), replies);
    return replies[begin] == '-' ? replies.substr(begin + 1, replies.find('\r', begin) - begin - 1) : "";
  }

  std::string_view last_name() const { return argv_.empty() ? "" : argv_[0].substr(0, 64); }

 private:
  bool Fits(const CommandRow& row, uint16_t slot) {
    if (row.has(kMovesSlots) || row.find_flags != nullptr) return false;  // MIGRATE and scripts
    if (slot == kDefinition) return row.keys.empty() && (row.group == Group::kModule || row.group == Group::kScripting);
    if (!ctx_.keyspace.cluster()) return !row.keys.empty() || row.swaps_databases();
    const auto is_in_slot = [&](const RequestKey& key) { return ctx_.keyspace.Prepare(key.name).slot() == slot; };
    return !keys_.Find(row, argv_).empty() && std::ranges::all_of(keys_, is_in_slot);
  }

  CommandContext& ctx_;
  Session session_{ctx_.session.id, SessionKind::kSlotSource};
  std::vector<std::string_view> argv_;
  RequestKeys keys_;
};

// Prefetches the keys of several changes at once.
template <typename Visit>
void ForEachChange(store::Keyspace& keyspace, std::string_view changes, const Visit& visit) {
  std::array<Change, 32> group;
  std::array<store::KeyRef, group.size()> keys;
  for (size_t count = group.size(); count == group.size();) {
    for (count = 0; count < group.size() && TakeChange(changes, group[count]); ++count)
      keys[count] = keyspace.Prepare(group[count].SecondArgument());
    if (group[0].db < keyspace.database_count()) keyspace.db(group[0].db).Prefetch(std::span(keys).first(count));
    for (size_t i = 0; i < count; ++i) {
      const store::Keyspace::PreparedKey prepared(keyspace, keys[i]);
      visit(group[i]);
    }
  }
}

// `changes` begins with the change that runs next.
void ReadChangesAhead(const CommandContext& ctx, std::string_view changes) {
  CommandReadAhead ahead(ctx.keyspace, ctx.services.commands, ctx.session.kind);
  Change change;
  std::vector<std::string_view> argv;
  const auto take = [&] {
    return TakeChange(changes, change) && change.Arguments(argv) && change.db < ctx.keyspace.database_count();
  };
  if (!take() || !ahead.Misses(change.db, argv)) return;
  while (!ahead.is_full() && take()) ahead.Add(change.db, argv);
}

bool IsWellFormed(std::string_view changes) {
  for (Change change; TakeChange(changes, change);) continue;
  return changes.empty();
}

// Such a replica would discard the changes together with their position.
bool HasOlderReplica(const Services& services) {
  return std::ranges::any_of(services.replication.replicas().all(), [](const Session* session) {
    return !session->replica->only_image && !session->replica->features.Knows(kRecords);
  });
}

// +@write includes the commands that start and end a copy, but must not be enough to make a node read-only.
bool CheckMayCopy(CommandContext& ctx) {
  const std::string_view state[] = {"COPY-STATE"};
  const std::string refusal = ctx.services.permissions.Refusal(ctx.session, *ctx.services.commands.FindInLog(state).row,
                                                               state, ctx.session.db, Permissions::Context::kNone);
  if (!refusal.empty()) ctx.reply.Error(refusal);
  return refusal.empty();
}

// COPY-APPLY mode flags from to changes  ->  [the slots that have moved from `from` to `to`, errors]
// The flag v means that Valkey wrote the commands. Without the flag k, a failed command voids its slot's position.
void Apply(CommandContext& ctx) {
  ctx.services.activity.copy_written_us = ctx.now.mono_us;
  ctx.services.activity.copy_client_id = ctx.session.id;
  constexpr size_t kErrorsMax = 16;
  if (!CheckMayCopy(ctx)) return;
  const std::string_view mode = ctx.argv[1], flags = ctx.argv[2], changes = ctx.argv[5];
  const auto from = Positions::Decode(ctx.argv[3]), to = Positions::Decode(ctx.argv[4]);
  if (!IsActive(mode) || !from || !to || !IsWellFormed(changes)) return ctx.reply.Error(kSyntaxError);
  if (TargetState(ctx.keyspace).mode().starts_with(kCutOver)) return ctx.reply.Error("CUTOVER The copy has ended");
  if (HasOlderReplica(ctx.services)) return ctx.reply.Error("ERR A replica of this node is too old to take a copy");

  const SlotSet ready = ReadySlots(ctx, *from);
  SlotSet failed;
  std::vector<std::string> errors;
  if (ready.any()) {
    ChangeRunner runner(ctx, flags.find('v') != flags.npos);
    ForEachChange(ctx.keyspace, changes, [&](const Change& change) {
      if (change.slot < kSeveralSlots && !ready[change.slot]) return;
      if (ctx.services.tiering != nullptr) ReadChangesAhead(ctx, {change.encoded.begin(), changes.end()});
      const Error error = runner.Write(change);
      if (!error) return;
      if (errors.size() < kErrorsMax) errors.push_back(fmt::format("{} ({})", error.text(), runner.last_name()));
      if (flags.find('k') == flags.npos) failed |= change.slot < kSeveralSlots ? SlotSet().set(change.slot) : ready;
    });
    Positions reached = to->Within(ready);
    reached.Assign(failed, "failed");
    RecordAndPropagate(ctx, mode, reached);
  }
  ctx.reply.Array(2);
  ctx.reply.Bulk(EncodeSlots(ready & ~failed));
  ReplyStrings(ctx.reply, errors);
}

// COPY-READ positions change  ->  the reply of a read command, which also sees expired keys
void Read(CommandContext& ctx) {
  const auto expected = Positions::Decode(ctx.argv[1]);
  std::string_view encoded = ctx.argv[2];
  Change change;
  if (!expected || !TakeChange(encoded, change) || change.slot >= kSeveralSlots) return ctx.reply.Error(kSyntaxError);
  if (!ReadySlots(ctx, *expected)[change.slot]) return ctx.reply.Error("TRYAGAIN The slot is not at that position");
  if (const Error error = ChangeRunner(ctx, false).Run(change, kReadOnly, ctx.reply)) ctx.reply.Error(error.text());
}

// COPY-KEYS positions db slot cursor  ->  [the slots that are scanned, next slot, next cursor, keys]
// A scan starts with slot 0 and cursor 0, and ends with slot 16384. It includes expired keys.
void ScanKeys(CommandContext& ctx) {
  constexpr size_t kKeysPerCall = 2000;
  const auto expected = Positions::Decode(ctx.argv[1]);
  const uint64_t index = protocol::ParseUint64(ctx.argv[2]).value_or(UINT64_MAX);
  uint64_t slot = protocol::ParseUint64(ctx.argv[3]).value_or(cluster::kSlotCount);
  std::optional<uint64_t> cursor = protocol::ParseUint64(ctx.argv[4]);
  if (!expected || index >= static_cast<uint64_t>(ctx.keyspace.database_count()) || slot >= cluster::kSlotCount ||
      !cursor)
    return ctx.reply.Error(kSyntaxError);
  const SlotSet ready = ReadySlots(ctx, *expected);
  store::Database& db = ctx.keyspace.db(static_cast<int>(index));
  std::vector<std::string> keys;
  const store::EntryVisitor add = [&](store::EntryRef entry) {
    if (ready[ctx.services.keyspace.SlotOf(entry.key())]) keys.emplace_back(entry.key());
  };
  if (db.size() == 0 || (!ctx.keyspace.cluster() && (cursor = db.Scan(*cursor, kKeysPerCall, add)) == 0u))
    slot = cluster::kSlotCount;
  while (ctx.keyspace.cluster() && slot < cluster::kSlotCount && keys.size() < kKeysPerCall) {
    cursor = ready[slot] ? db.ScanSlot(static_cast<uint16_t>(slot), *cursor, kKeysPerCall, add) : 0;
    if (cursor == 0u) slot = ready._Find_next(slot);
  }
  ctx.reply.Array(4);
  ctx.reply.Bulk(EncodeSlots(ready));
  ctx.reply.Integer(static_cast<int64_t>(slot));
  ctx.reply.Bulk(std::to_string(*cursor));
  ReplyStrings(ctx.reply, keys);
}

// COPY-STATE  ->  [mode, positions, owned slots, databases, evicted keys, the size limit of changes]
void ShowState(CommandContext& ctx) {
  const TargetState state(ctx.keyspace);
  const config::Config& config = ctx.services.config;
  ctx.reply.Array(6);
  ctx.reply.Bulk(state.mode());
  ctx.reply.Bulk(state.positions().Encode());
  ctx.reply.Bulk(EncodeSlots(OwnedSlots(ctx.services)));
  ctx.reply.Integer(DatabaseCountFor(ctx.services, ctx.session));
  ctx.reply.Integer(static_cast<int64_t>(ctx.services.stats.evicted_keys));
  ctx.reply.Integer(std::min(config.proto_max_bulk_len, config.client_query_buffer_limit / 4 * 3));
}

// COPY-END [source]
void End(CommandContext& ctx) {
  if (!CheckMayCopy(ctx)) return;
  if (ctx.argv.size() > 2) return ctx.reply.Error(kSyntaxError);
  RecordAndPropagate(ctx, ctx.argv.size() == 2 ? std::string(kCutOver).append(ctx.argv[1]) : "", {});
  ctx.reply.Ok();
}

// COPY-RECORD mode positions
void Record(CommandContext& ctx) {
  if (!IsReplay(ctx.session)) return ctx.reply.Error("ERR COPY-RECORD can only be sent by another node");
  const auto positions = Positions::Decode(ctx.argv[2]);
  if (!positions) return ctx.reply.Error(kSyntaxError);
  RecordAndPropagate(ctx, ctx.argv[1], *positions);
  ctx.reply.Ok();
}

constexpr uint64_t kInternalFlags = kOfCopy | kAdmin | kSystemCommand | kNoScript;

constexpr CommandRow Internal(std::string_view name, int arity, uint64_t flags, CommandHandler handler,
                              std::string_view summary, std::span<const ArgSpec> args = {}) {
  return {.name = name,
          .arity = arity,
          .flags = flags | kInternalFlags,
          .acl = (flags & kInStream) != 0 ? kAclWrite : 0u,
          .handler = handler,
          .group = Group::kServer,
          .since = "7.2.0",
          .complexity = "O(N) in the size of the request and of the reply.",
          .summary = summary,
          .args = args,
          .databases = NamedDatabases::kEvery,
          .across = {.forwarding = Forwarding::kRefused}};
}

constexpr ArgSpec kApplyArgs[] = {{"mode"}, {"flags"}, {"from"}, {"to"}, {"changes"}};
constexpr ArgSpec kReadArgs[] = {{"positions"}, {"change"}};
constexpr ArgSpec kKeysArgs[] = {{"positions"}, {"db"}, {"slot"}, {"cursor"}};
constexpr ArgSpec kEndArgs[] = {{.name = "source", .flags = kOptional}};
constexpr ArgSpec kRecordArgs[] = {{"mode"}, {"positions"}};

constexpr uint64_t kApplyFlags = kWrite | kNoMulti;

// A full node must accept the batches that only delete, or a copy could never make room.
uint64_t FindApplyFlags(const Services& services, Argv argv) {
  constexpr uint64_t kFlags = kApplyFlags | kInternalFlags;
  std::string_view changes = argv.back();
  std::vector<std::string_view> command;
  for (Change change; TakeChange(changes, change) && change.Arguments(command);)
    if (const CommandRow* row = services.commands.Find(command).row; row == nullptr || row->has(kDenyOom))
      return kFlags | kDenyOom;
  return kFlags;
}

constexpr CommandRow ApplyCommand() {
  CommandRow row = Internal("copy-apply", 6, kApplyFlags | kDenyOom, Apply,
                            "Applies the changes of a copy together with their position (internal).", kApplyArgs);
  row.find_flags = FindApplyFlags;
  return row;
}

// As a write without keys, COPY-APPLY waits for whatever holds any slot back. COPY-RECORD must not be such a write,
// which would end the running slot migrations.
constexpr CommandRow kTable[] = {
    ApplyCommand(),
    Internal("copy-end", -1, kWrite | kNoMulti, End, "Ends a copy on this shard (internal).", kEndArgs),
    Internal("copy-keys", 5, kForNodes | kShowsAnyKey | kNoMulti, ScanKeys, "Lists keys for a copy (internal).",
             kKeysArgs),
    Internal("copy-read", 3, kShowsAnyKey | kNoMulti, Read, "Reads a key for a copy (internal).", kReadArgs),
    Internal("copy-record", 3, kInStream, Record, "Sends the position of a copy to another node (internal).",
             kRecordArgs),
    Internal("copy-state", 1, kForNodes | kShowsAnyKey, ShowState, "Reports the position of a copy (internal)."),
};

}  // namespace
}  // namespace copy

std::span<const CommandRow> CopyTargetCommands() { return copy::kTable; }

void ForgetCopyPosition(CommandContext& ctx, uint16_t slot) {
  const copy::TargetState state(ctx.keyspace);
  if (state.is_active() && !copy::OwnedSlots(ctx.services)[slot])
    copy::RecordAndPropagate(ctx, std::string(state.mode()), {cluster::SlotSet().set(slot), ""});
}

}  // namespace tessera
