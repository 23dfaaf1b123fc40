// DUMP and RESTORE: values in the portable form of RDB files. MIGRATE has a file of its own.
#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "persistence/aof/aof_writer.h"
#include "persistence/rdb/dump.h"
#include "persistence/rdb/null_visitor.h"
#include "persistence/rdb/rdb_reader.h"
#include "protocol/resp_reply.h"
#include "protocol/split_args.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_marks.h"
#include "server/commands/data.h"
#include "server/commands/hashes/hash_expiry.h"
#include "server/commands/specs.h"
#include "server/commands/streams/streams.h"
#include "server/commands/table.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/execution_unit.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/offload/task.h"
#include "server/records/activity_log.h"
#include "server/records/stats.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/values/back_lengths.h"
#include "server/values/types.h"
#include "server/values/value_builder.h"
#include "server/values/value_walk.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::Expiry;

constexpr uint64_t kRedisStringBytesMax = 512 << 20;  // unless proto-max-bulk-len allows more

void Dump(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!entry) return ctx.reply.Null();
  if (Offloaded(ctx, WorkOfDump(entry))) return;
  constexpr size_t kSmallPayloadBytes = 512;  // growing to this size would take six allocations
  std::string payload;
  payload.reserve(kSmallPayloadBytes);
  persistence::DumpWriter dump(&payload, ctx.config.rdbcompression);
  dump.SetBackLengths(ConfiguredBackLengths(ctx.config));
  TellEntry(entry, {}, dump);
  dump.Finish();
  ctx.reply.Bulk(payload);
}

struct RestoreOptions {
  bool replace = false, absolute = false;
  std::optional<int64_t> idle_seconds, frequency;
};

bool ReadRestoreOptions(CommandContext& ctx, RestoreOptions& options) {
  protocol::ArgReader args(ctx.argv, 4);
  while (args.HasNext()) {
    if (args.Check("REPLACE")) {
      options.replace = true;
    } else if (args.Check("ABSTTL")) {
      options.absolute = true;
    } else if (!options.frequency && args.Check("IDLETIME", 1)) {
      options.idle_seconds = args.NextInt<int64_t>();
      if (*options.idle_seconds < 0) args.Fail("ERR Invalid IDLETIME value, must be >= 0");
    } else if (!options.idle_seconds && args.Check("FREQ", 1)) {
      options.frequency = args.NextInt<int64_t>();
      if (*options.frequency < 0 || *options.frequency > 255)
        args.Fail("ERR Invalid FREQ value, must be >= 0 and <= 255");
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) ctx.reply.Error(args.error());
  return args.ok();
}

// What the form that Redis 7.0 reads leaves out of a value: expiries of fields, and the messages that a stream
// remembers.
class LeftOut final : public persistence::NullVisitor {
 public:
  LeftOut(CommandContext& ctx, std::string_view key) : ctx_(ctx), key_(key) {}

  void Pair(std::string_view field, std::string_view, int64_t expiry_ms) override {
    if (expiry_ms == store::kNoExpiry) return;
    ctx_.Propagate({"HPEXPIREAT", key_, NumberText(expiry_ms), "FIELDS", "1", field});
  }
  void Producers(const persistence::StreamProducers& info) override {
    ctx_.Propagate({"XCFGSET", key_, "IDMP-DURATION", NumberText(static_cast<int64_t>(info.duration_s)), "IDMP-MAXSIZE",
                    NumberText(static_cast<int64_t>(info.messages_max))});
  }
  void Producer(std::string_view name, uint64_t) override { producer_ = name; }
  void Message(std::string_view name, persistence::StreamId id) override {
    ctx_.Propagate({"XIDMPRECORD", key_, producer_, name, StreamIdText({id.ms, id.sequence})});
  }

 private:
  CommandContext& ctx_;
  std::string_view key_;
  std::string producer_;
};

// The payload of a RESTORE as a value. Decode uses nothing of the server, so that a worker can call it.
class Restored {
 public:
  explicit Restored(const CommandContext& ctx)
      : types_(ctx.services.types.list()),
        seed_(ctx.keyspace.object_seed()),
        is_replay_(IsReplay(ctx.session)),
        // Redis 8.4 tells its replicas without a checksum of keys that came with their slots.
        verifies_checksum_(!ctx.services.options.debug.skip_checksums && !is_replay_) {}

  void Decode(const config::Config& config, std::string_view key, std::string_view payload) {
    ValueBuilder builder(config, types_, seed_,
                         is_replay_ ? persistence::Flaw::kStructure : persistence::Flaw::kSummary);
    // The node that has accepted the value may have a higher proto-max-bulk-len.
    const uint64_t least_limit = is_replay_ ? persistence::RdbReaderOptions().string_bytes_max : kRedisStringBytesMax;
    result = persistence::ReadDump(payload, {.key = key}, builder,
                                   std::max<uint64_t>(least_limit, config.proto_max_bulk_len), verifies_checksum_);
    is_valid = result.read == persistence::DumpRead::kOk && builder.error().empty();
    if (!is_valid) return;
    value = builder.Take();
    fields_expire = value.object != nullptr && value.object->FirstElementExpiryMs() != store::kNoExpiry;
    is_expiring_hash = fields_expire && value.object->type() == store::Type::kHash;
    // A replica may refuse the payload of a value that had to be repaired.
    needs_older_form = fields_expire || !value.repaired.empty() || persistence::IsNewerThanWritten(payload);
  }

  // In the form that Redis 7.0 reads.
  void EncodeOlderForm(const config::Config& config, EntryRef entry) {
    persistence::DumpWriter dump(&older_form, config.rdbcompression, persistence::FieldExpiryWords::kNone);
    dump.SetBackLengths(ConfiguredBackLengths(config));
    TellEntry(entry, {}, dump);
    dump.Finish();
  }

  bool Store(store::Database& db, std::string_view key, Expiry expiry) {
    if (staged_in == nullptr) return value.Store(db, key, expiry);
    return (expiry.none() || staged_in->SetExpiry(key, expiry.at_ms())) &&
           db.TakeFrom(*staged_in, key, store::ChangeKind::kOverwritten);
  }

  persistence::DumpResult result;
  bool is_valid = false, fields_expire = false, is_expiring_hash = false, needs_older_form = false;
  BuiltValue value;
  store::Database* staged_in = nullptr;  // if a worker has moved the value there
  std::string older_form;

 private:
  TypeList types_;
  uint32_t seed_;
  bool is_replay_, verifies_checksum_;
};

// Replicas may be older than whoever made the payload: they get it in the form that Redis 7.0 reads, and what that
// leaves out as commands.
void PropagateForOlderReplicas(CommandContext& ctx, EntryRef entry, Restored& restored, int64_t expiry_ms) {
  if (!entry || (ctx.trial == nullptr && !ctx.services.unit.has_audience())) return;
  const std::string_view key = ctx.argv[1];
  if (restored.older_form.empty()) restored.EncodeOlderForm(ctx.config, entry);
  const NumberText expiry_text(std::max<int64_t>(expiry_ms, 0));
  ctx.Propagate({"RESTORE", key, expiry_text, restored.older_form, "REPLACE", "ABSTTL"});
  const bool has_producers = entry.type() == store::Type::kStream && entry.object()->feature() != nullptr;
  if (!restored.fields_expire && !has_producers) return;
  LeftOut left_out(ctx, key);
  TellEntry(entry, {}, left_out);
}

bool HasReplicaOfOtherServer(const CommandContext& ctx) {
  return std::ranges::any_of(ctx.services.replication.replicas().all(), [](const Session* session) {
    return !session->replica->only_image && !session->replica->is_tessera();
  });
}

// For a stream that has no payload which all replicas can read.
void PropagateAsCommands(CommandContext& ctx, std::string_view key, EntryRef entry) {
  std::string commands;
  persistence::AofCommandWriter writer(&commands);
  TellEntry(entry, {.key = key}, writer);
  ctx.Propagate({"DEL", key});
  protocol::ReplyParser parser;
  std::string_view rest = commands;
  size_t consumed = 0;
  for (protocol::Reply command; parser.Parse(rest, consumed, command) == protocol::ReplyParser::Status::kReply;) {
    std::vector<std::string_view> argv;
    for (const protocol::Reply& argument : command.elements) argv.emplace_back(argument.text);
    ctx.PropagateIn(ctx.session.db, argv);
    rest.remove_prefix(consumed);
  }
  STORE_CHECK(rest.empty());
  if (entry.has_expiry()) ctx.Propagate({"PEXPIREAT", key, NumberText(entry.expiry_ms())});
}

void StoreRestored(CommandContext& ctx, const RestoreOptions& options, int64_t expiry_ms, Restored& restored) {
  const std::string_view key = ctx.argv[1];
  const persistence::DumpResult& result = restored.result;
  if (result.read == persistence::DumpRead::kBadFooter)
    return ctx.reply.Error("ERR DUMP payload version or checksum are wrong");
  ++ctx.services.stats.dump_payloads_checked;
  if (!result.remedy.empty()) {
    constexpr size_t kKeyBytesShown = 128;
    return ctx.reply.Error(
        fmt::format("ERR Bad data format: key {} holds {}, which this server does not support; on the source, {}",
                    protocol::Quoted(key.substr(0, kKeyBytesShown)), result.reason, result.remedy));
  }
  if (result.read == persistence::DumpRead::kUnsupportedType)
    return ctx.reply.Error(fmt::format("ERR Bad data format: {}, which this server does not support", result.reason));
  if (!restored.is_valid) return ctx.reply.Error("ERR Bad data format");
  // Also for a key that has expired: with such a key, `tessera-cluster restore` checks its target.
  if (restored.is_expiring_hash && !CheckReplicasStoreFieldExpiry(ctx)) return;
  if (expiry_ms != 0 && !options.absolute) {
    if (__builtin_add_overflow(expiry_ms, ctx.now.unix_ms, &expiry_ms)) expiry_ms = std::numeric_limits<int64_t>::max();
  }

  if (expiry_ms != 0 && IsAlreadyExpired(ctx, expiry_ms)) {
    // Dead on arrival: only what it would have replaced goes away, as what the server deletes by itself.
    if (options.replace && ctx.db().Erase(key)) {
      ctx.Propagate({ctx.config.lazyfree_lazy_server_del ? "UNLINK" : "DEL", key});
      ctx.Notify('g', "del", key);
    }
    return ctx.reply.Ok();
  }
  const Expiry expiry = expiry_ms == 0 ? Expiry::None() : Expiry::AtMs(expiry_ms);
  const bool replaces = options.replace && ctx.TellsOfNewKeys() && ctx.FindForWrite(key);
  if (!restored.Store(ctx.db(), key, expiry)) return ctx.reply.Error(kOutOfMemory);
  if (replaces) ctx.Notify('n', "new", key);
  if (options.replace) ctx.SignalKey(key);
  if (options.idle_seconds) ctx.db().SetIdleSeconds(key, static_cast<uint64_t>(*options.idle_seconds));
  ctx.db().SetFrequency(key, static_cast<uint8_t>(options.frequency.value_or(store::Keyspace::kLfuInitial)));
  ctx.Notify('g', "restore", key);
  if (ctx.session.kind == SessionKind::kPrimary && ctx.services.in_cluster() && ctx.row.has(kAsking))
    ctx.services.cluster->marks().KeyImported(ctx.keyspace.Prepare(key).slot());
  const EntryRef entry = ctx.db().Lookup(key, {store::Touch::kNo, store::Viewer::kPrimary});
  if (entry && HasReplicaOfOtherServer(ctx) && DependsOnBackLengths(entry.object())) {
    PropagateAsCommands(ctx, key, entry);
  } else if (restored.needs_older_form) {
    PropagateForOlderReplicas(ctx, entry, restored, expiry_ms);
  } else if (expiry_ms != 0 && !options.absolute) {
    // With the instant in place of the remaining life.
    const NumberText expiry_text(expiry_ms);
    std::vector<std::string_view> command(ctx.argv.begin(), ctx.argv.end());
    command[2] = expiry_text;
    command.push_back("ABSTTL");
    ctx.PropagateIn(ctx.session.db, command);
  }
  ctx.reply.Ok();
}

class RestoreTask final : public OffloadTask {
 public:
  RestoreTask(const CommandContext& ctx, Argv argv, const RestoreOptions& options, int64_t expiry_ms)
      : OffloadTask(ctx),
        config_(ctx.config),
        key_(argv[1]),
        payload_(argv[3]),
        options_(options),
        expiry_ms_(expiry_ms),
        is_propagated_(ctx.services.unit.has_audience()),
        restored_(std::in_place, ctx),
        staging_(std::in_place, PrivateKeyspaceFor(ctx)) {}

  void RunOnWorker() override {
    restored_->Decode(config_, key_, payload_);
    store::Database& db = staging_->db(0);
    restored_->is_valid = restored_->is_valid && restored_->Store(db, key_, Expiry::None());
    if (!restored_->is_valid) return;
    restored_->staged_in = &db;
    if (restored_->needs_older_form && is_propagated_) restored_->EncodeOlderForm(config_, db.Peek(key_));
  }
  void Finish(CommandContext& ctx) override { StoreRestored(ctx, options_, expiry_ms_, *restored_); }
  void FreeOnWorker() override {
    restored_.reset();
    staging_.reset();
  }

 private:
  const config::Config config_;
  const std::string_view key_, payload_;
  const RestoreOptions options_;
  const int64_t expiry_ms_;
  const bool is_propagated_;
  std::optional<Restored> restored_;
  std::optional<store::Keyspace> staging_;
};

// The elements of a payload are not known yet, and it may be compressed.
uint64_t WorkOfPayload(std::string_view payload) {
  return persistence::StringBytesIn(payload).value_or(payload.size() * 2 * kHeavyWork);
}

void Restore(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1], payload = ctx.argv[3];
  ActivityLog& activity = ctx.services.activity;
  ++activity.restored_keys;
  // With this invalid request, `tessera-cluster restore` checks that it may write.
  if (payload.empty() && ctx.argv[2].starts_with('-')) {
    activity.restore_client_id = ctx.session.id;
    activity.imported_us = ctx.now.mono_us;
  }
  RestoreOptions options;
  if (!ReadRestoreOptions(ctx, options)) return;
  if (!options.replace && ctx.FindForWrite(key)) return ctx.reply.Error("BUSYKEY Target key name already exists.");
  int64_t expiry_ms;
  if (!ReadInteger(ctx, ctx.argv[2], expiry_ms)) return;
  if (expiry_ms < 0) return ctx.reply.Error("ERR Invalid TTL value, must be >= 0");
  if (const uint64_t work = WorkOfPayload(payload); IsLong(ctx, work)) {
    const auto make_task = [&](Argv argv) { return std::make_unique<RestoreTask>(ctx, argv, options, expiry_ms); };
    return ctx.services.offloads.Run(ctx, work, make_task);
  }
  Restored restored(ctx);
  restored.Decode(ctx.config, key, payload);
  StoreRestored(ctx, options, expiry_ms, restored);
}

// The last command of a value that was too large for one RESTORE (values/module_walk.h).
void RestoreAppended(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!entry) return ctx.reply.Error(kNoSuchKey);
  if (!CheckString(ctx, entry)) return;
  ValueBuilder restored(ctx.config, ctx.services.types.list(), ctx.keyspace.object_seed(), persistence::Flaw::kSummary);
  store::IntScratch scratch;
  const std::string_view payload = entry.AsString(scratch);
  const uint64_t string_bytes_max = std::max<uint64_t>(kRedisStringBytesMax, payload.size());
  if (persistence::ReadDump(payload, {.key = key}, restored, string_bytes_max).read != persistence::DumpRead::kOk ||
      !restored.error().empty())
    return ctx.reply.Error("ERR Bad data format");
  BuiltValue value = restored.Take();
  if (value.object == nullptr || value.object->type() != store::Type::kModule)
    return ctx.reply.Error("ERR Bad data format");
  if (!value.Store(ctx.db(), key, Expiry::Keep())) return ctx.reply.Error(kOutOfMemory);
  ctx.Notify('g', "restore", key);
  ctx.reply.Ok();
}

// ---- rows

constexpr KeySpec kSetsKey[] = {{.flags = kKeyOW | kKeyUpdate, .index = 1}};
constexpr ArgSpec kRestoreArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "ttl", .type = ArgType::kInteger},
    {.name = "serialized-value", .type = ArgType::kString},
    {.name = "replace", .type = ArgType::kPureToken, .flags = kOptional, .token = "REPLACE", .since = "3.0.0"},
    {.name = "absttl", .type = ArgType::kPureToken, .flags = kOptional, .token = "ABSTTL", .since = "5.0.0"},
    {.name = "seconds", .type = ArgType::kInteger, .flags = kOptional, .token = "IDLETIME", .since = "5.0.0"},
    {.name = "frequency", .type = ArgType::kInteger, .flags = kOptional, .token = "FREQ", .since = "5.0.0"}};
constexpr HistoryEntry kRestoreHistory[] = {
    {"3.0.0", "`REPLACE`."}, {"5.0.0", "`ABSTTL`."}, {"5.0.0", "`IDLETIME` and `FREQ`."}};

constexpr CommandRow kTransferTable[] = {
    {.name = "dump",
     .arity = 2,
     .flags = kReadOnly,
     .acl = kAclKeyspace,
     .handler = Dump,
     .keys = kReadsKey,
     .group = Group::kGeneric,
     .since = "2.6.0",
     .complexity = "O(1) to find the key, O(N*M) to write N elements of M bytes.",
     .summary = "Serialises a value for RESTORE.",
     .args = kOneKey,
     .tips = kNondeterministic},
    {.name = "restore",
     .arity = -4,
     .flags = kWrite | kDenyOom,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = Restore,
     .keys = kSetsKey,
     .group = Group::kGeneric,
     .since = "2.6.0",
     .complexity = "O(1) to create the key, O(N*M) to read N elements of M bytes.",
     .summary = "Creates a key from the output of DUMP.",
     .args = kRestoreArgs,
     .history = kRestoreHistory},
    {.name = "restore-appended",
     .arity = 2,
     .flags = kWrite | kDenyOom | kSystemCommand,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = RestoreAppended,
     .keys = kReadsAndUpdatesKey,
     .group = Group::kServer,
     .since = "7.2.0",
     .complexity = "O(N) in the length of the string.",
     .summary = "Converts a string that holds the output of DUMP into that value (internal).",
     .args = kOneKey},
    {.name = "restore-asking",
     .arity = -4,
     .flags = kWrite | kDenyOom | kAsking | kSystemCommand,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = Restore,
     .keys = kSetsKey,
     .group = Group::kServer,
     .since = "3.0.0",
     .complexity = "O(1) to create the key, O(N*M) to read N elements of M bytes.",
     .summary = "Like RESTORE, for a slot that is being imported (internal).",
     .args = kRestoreArgs,
     .history = kRestoreHistory},
};

}  // namespace

std::span<const CommandRow> TransferCommands() { return kTransferTable; }

}  // namespace tessera
