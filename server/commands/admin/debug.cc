// DEBUG: what tests and tools need of it. One row, like the reference server's, with a table of its own words below.
#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cassert>
#include <csignal>
#include <cstdlib>
#include <ctime>
#include <type_traits>

#include "protocol/glob.h"
#include "server/cluster/bus/bus.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/databases.h"
#include "server/commands/admin/guard.h"
#include "server/commands/data.h"
#include "server/commands/table.h"
#include "server/config/options.h"
#include "server/durability/durability.h"
#include "server/execution/execution_unit.h"
#include "server/execution/reply_later.h"
#include "server/execution/user_file.h"
#include "server/records/log.h"
#include "server/replication/replication.h"
#include "server/store/compressed_values.h"
#include "server/threads/small_files.h"
#include "server/values/digest.h"

namespace tessera {
namespace {

void RefuseSyntax(CommandContext& ctx) {
  ctx.reply.Error(fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try DEBUG HELP.",
                              ctx.argv[1].substr(0, 128)));
}

void DebugSleep(CommandContext& ctx) {
  const double seconds = protocol::ParseDouble(ctx.argv[2]).value_or(0);
  if (seconds > 0) {
    timespec time{static_cast<time_t>(seconds), 0};
    time.tv_nsec = static_cast<long>((seconds - static_cast<double>(time.tv_sec)) * 1e9);
    nanosleep(&time, nullptr);
  }
  ctx.reply.Ok();
}

void DebugObject(CommandContext& ctx) {
  const store::EntryRef entry = ctx.db().Peek(ctx.argv[2]);
  if (!entry) return ctx.reply.Error(kNoSuchKey);
  if (!CheckReadable(ctx, entry)) return;
  const size_t length = entry.type() == store::Type::kString ? entry.string_length() + 1 : entry.MemoryBytes();
  ctx.reply.SimpleString(
      fmt::format("Value at:{:#x} refcount:1 encoding:{} serializedlength:{} lru:{} lru_seconds_idle:{}",
                  reinterpret_cast<uintptr_t>(entry.block()), entry.encoding_name(), length, entry.access_bits(),
                  ctx.keyspace.IdleSeconds(entry)));
}

void DebugDigest(CommandContext& ctx) {
  const std::string digest = DigestOfDataset(ctx.keyspace);
  digest.empty() ? ctx.reply.Error(store::kValueDiskFailsError) : ctx.reply.SimpleString(digest);
}

void DebugDigestValue(CommandContext& ctx) {
  const auto keys = ctx.argv.subspan(2);
  ctx.reply.Array(static_cast<int64_t>(keys.size()));
  for (std::string_view key : keys) {
    const store::ExpansionScope scope(ctx.keyspace);
    const store::EntryRef entry = ctx.db().Peek(key);
    if (CheckReadable(ctx, entry))
      ctx.reply.SimpleString(DigestOfValue(entry && !ctx.db().IsExpired(entry) ? entry : store::EntryRef()));
  }
}

void ReplyReloaded(CommandContext& ctx, Durability::Source source, Durability::Room room, std::string_view what) {
  ctx.PropagateNothing();
  if (const Error error = ctx.services.durability.Reload(source, room)) {
    log::Warning("DEBUG {}: {}", ctx.argv[1], error.text());
    return ctx.reply.Error(fmt::format("ERR Error trying to load the {}, check server logs.", what));
  }
  ctx.reply.Ok();
}

void DebugReload(CommandContext& ctx) {
  bool save = true;
  auto room = Durability::Room::kFlush;
  for (std::string_view word : ctx.argv.subspan(2)) {
    if (protocol::EqualsIgnoreCase(word, "NOSAVE")) {
      save = false;
    } else if (protocol::EqualsIgnoreCase(word, "NOFLUSH") || protocol::EqualsIgnoreCase(word, "MERGE")) {
      room = Durability::Room::kOverlay;
    } else {
      return ctx.reply.Error("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.");
    }
  }
  if (save) {
    if (const Error error = ctx.services.durability.Save()) return ctx.reply.Error(error.text());
  }
  ReplyReloaded(ctx, Durability::Source::kRdb, room, "RDB dump");
}

void DebugLoadAof(CommandContext& ctx) {
  ReplyReloaded(ctx, Durability::Source::kAof, Durability::Room::kFlush, "AOF files");
}

void DebugStringmatchLen(CommandContext& ctx) {
  const auto length = protocol::ParseInt64(ctx.argv[2]);
  constexpr int64_t kLengthMax = int64_t{512} << 20;
  if (!length || *length < 0 || *length > kLengthMax) return ctx.reply.Error(kNotAnInteger);
  const std::string text(static_cast<size_t>(*length), 'A');
  ctx.reply.Integer(protocol::GlobMatch(ctx.argv[3], text) ? 1 : 0);
}

void DebugError(CommandContext& ctx) { ctx.reply.Error(ctx.argv[2]); }

void DebugLog(CommandContext& ctx) {
  log::Warning("DEBUG LOG: {}", ctx.argv[2]);
  ctx.reply.Ok();
}

void DebugPopulate(CommandContext& ctx) {
  const auto count = protocol::ParseInt64(ctx.argv[2]);
  const auto size = ctx.argv.size() > 4 ? protocol::ParseInt64(ctx.argv[4]) : std::optional<int64_t>(0);
  if (!count || *count < 0 || !size || *size < 0) return ctx.reply.Error(kNotPositive);
  const std::string_view prefix = ctx.argv.size() > 3 ? ctx.argv[3] : "key";
  ctx.PropagateNothing();
  const ExecutionUnit::Nesting nesting(ctx.services.unit);  // it waits for tiering-dir as a script does
  for (int64_t i = 0; i < *count; ++i) {
    if (ctx.services.tiering != nullptr) ctx.keyspace.EndCommand();
    const std::string key = fmt::format("{}:{}", prefix, i);
    if (ctx.db().Peek(key)) continue;
    // On proxy-port, each shard creates its own keys.
    if (ctx.session.is_forwarded() && !ctx.services.cluster->core().me().slots[ctx.services.keyspace.SlotOf(key)])
      continue;
    std::string value = fmt::format("value:{}", i);
    if (*size > 0) value.resize(static_cast<size_t>(*size), '\0');
    if (!ctx.db().SetString(key, value, store::Expiry::None())) return ctx.reply.Error("ERR out of memory");
  }
  ctx.reply.Ok();
}

void DebugSetActiveExpire(CommandContext& ctx) {
  ctx.keyspace.SetActiveExpiry(ctx.argv[2] != "0");
  ctx.reply.Ok();
}

// Values of every RESP type, for tests of client libraries.
void DebugProtocol(CommandContext& ctx) {
  protocol::ReplyWriter& reply = ctx.reply;
  const auto is = [&ctx](std::string_view name) { return protocol::EqualsIgnoreCase(ctx.argv[2], name); };
  if (is("string")) return reply.Bulk("Hello World");
  if (is("integer")) return reply.Integer(12345);
  if (is("double")) return reply.Double(3.141);
  if (is("bignum")) return reply.BigNumber("1234567999999999999999999999999999999");
  if (is("null")) return reply.Null();
  if (is("verbatim")) return reply.Verbatim("txt", "This is a verbatim\nstring");
  if (is("true")) return reply.Bool(true);
  if (is("false")) return reply.Bool(false);
  if (is("array") || is("set")) {
    is("array") ? reply.Array(3) : reply.Set(3);
    for (int i = 0; i < 3; ++i) reply.Integer(i);
    return;
  }
  if (is("map")) {
    reply.Map(3);
    for (int i = 0; i < 3; ++i) {
      reply.Integer(i);
      reply.Bool(i == 1);
    }
    return;
  }
  if (is("attrib") || is("push")) {
    if (is("push")) {
      if (reply.version() < 3) return reply.Error("ERR RESP2 is not supported by this command");
      reply.Push(2);
      reply.Bulk("server-cpu-usage");
      reply.Integer(42);
      return reply.Bulk("Some real reply following the push reply");
    }
    if (reply.version() < 3) return reply.Bulk("Some real reply following the attribute");
    reply.Attribute(1);
    reply.Bulk("key-popularity");
    reply.Array(2);
    reply.Bulk("key:123");
    reply.Integer(90);
    return reply.Bulk("Some real reply following the attribute");
  }
  reply.Error(
      "ERR Wrong protocol type name. Please use one of the following: "
      "string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false");
}

void DebugConfigRewriteForceAll(CommandContext& ctx) {
  ctx.services.user_file.UpdateConfiguration();
  FileWorker& file = ctx.services.small_files.configuration;
  file.Run(ctx.services.options.PrepareRewrite(/*with_defaults=*/true));
  ReplyAfterFiles(ctx, {&file}, WriteOkOrError);
}

void DebugReplicate(CommandContext& ctx) {
  ctx.PropagateToReplicas(ctx.argv.subspan(2));
  ctx.reply.Ok();
}

void DebugSegfault(CommandContext&) { std::raise(SIGSEGV); }
void DebugAssert([[maybe_unused]] CommandContext& ctx) { assert(ctx.argv.empty()); }
void DebugPanic(CommandContext&) { std::abort(); }

void DebugChangeReplId(CommandContext& ctx) {
  ctx.services.replication.ForgetPast();
  ctx.reply.Ok();
}

// There is nothing to set: long elements of lists are stored like short ones.
void DebugQuicklistPackedThreshold(CommandContext& ctx) { ctx.reply.Ok(); }

// Sets a switch. As in Redis, what is no number counts as 0.
template <auto Member>
void DebugSwitch(CommandContext& ctx) {
  auto& value = ctx.services.options.debug.*Member;
  value = static_cast<std::remove_reference_t<decltype(value)>>(protocol::ParseInt64(ctx.argv[2]).value_or(0));
  ctx.reply.Ok();
}

void DebugReplyBuffer(CommandContext& ctx) {
  config::DebugSwitches& debug = ctx.services.options.debug;
  const std::string_view what = ctx.argv[2], value = ctx.argv[3];
  if (protocol::EqualsIgnoreCase(what, "resizing")) {
    debug.resize_reply_buffers = protocol::ParseInt64(value).value_or(0) != 0;
  } else if (!protocol::EqualsIgnoreCase(what, "peak-reset-time")) {
    return RefuseSyntax(ctx);
  } else if (protocol::EqualsIgnoreCase(value, "never")) {
    debug.reply_buffer_idle_ms = INT64_MAX / 1000;
  } else if (protocol::EqualsIgnoreCase(value, "reset")) {
    debug.reply_buffer_idle_ms = config::DebugSwitches::kReplyBufferIdleMs;
  } else {
    const auto idle_ms = protocol::ParseInt64(value);
    if (!idle_ms || *idle_ms < 0 || *idle_ms > INT64_MAX / 1000) return ctx.reply.Error(kNotAnInteger);
    debug.reply_buffer_idle_ms = *idle_ms;
  }
  ctx.reply.Ok();
}

void DebugDropClusterPacketFilter(CommandContext& ctx) {
  const auto type = protocol::ParseInt64(ctx.argv[2]);
  if (!type) return ctx.reply.Error(kNotAnInteger);
  if (ctx.services.bus != nullptr) ctx.services.bus->links().Drop(*type);
  ctx.reply.Ok();
}

void DebugClusterLink(CommandContext& ctx) {
  if (!protocol::EqualsIgnoreCase(ctx.argv[2], "kill")) return RefuseSyntax(ctx);
  if (ctx.services.bus == nullptr)
    return ctx.reply.Error("ERR Debug option only available for cluster mode enabled setup!");
  const cluster::NodeView* node = ctx.services.bus->core().Find(ctx.argv[4]);
  if (node == nullptr) return ctx.reply.Error(fmt::format("ERR Unknown node {}", ctx.argv[4]));
  const bool all = protocol::EqualsIgnoreCase(ctx.argv[3], "all");
  const bool to = all || protocol::EqualsIgnoreCase(ctx.argv[3], "to");
  const bool from = all || protocol::EqualsIgnoreCase(ctx.argv[3], "from");
  if (!to && !from) return ctx.reply.Error(fmt::format("ERR Unknown direction {}", ctx.argv[3]));
  ClusterBus& bus = ctx.services.bus->links();
  if (to) bus.Break(node->outbound);
  if (from) bus.Break(node->inbound);
  ctx.reply.Ok();
}

void DebugSdsLen(CommandContext& ctx) {
  const store::EntryRef entry = ctx.db().Peek(ctx.argv[2]);
  if (!entry || ctx.db().IsExpired(entry)) return ctx.reply.Error(kNoSuchKey);
  if (entry.type() != store::Type::kString || entry.encoding_name() == "int")
    return ctx.reply.Error("ERR Not an sds encoded string.");
  // Key and value share a block, unless the value is long; neither has room to spare.
  ctx.reply.SimpleString(
      fmt::format("key_sds_len:{}, key_sds_avail:0, key_zmalloc: 0, val_sds_len:{}, val_sds_avail:0, val_zmalloc: {}",
                  entry.key().size(), entry.string_length(), entry.MemoryBytes()));
}

// Test tools read from this how many elements there are, and that a table grows and shrinks with them. Ours has another
// form: they are told of the hash table that Redis would have in the end.
std::string HashTableText(uint64_t elements) {
  constexpr uint64_t kSizeMin = 4;
  std::string text = "Hash table 0 stats (main hash table):\n";
  if (elements == 0) return text + "No stats available for empty dictionaries\n";
  return text + fmt::format(" table size: {}\n number of elements: {}\n", std::bit_ceil(std::max(elements, kSizeMin)),
                            elements);
}

void DebugHtstats(CommandContext& ctx) {
  const auto number = protocol::ParseInt64(ctx.argv[2]);
  if (!number) return ctx.reply.Error(kNotAnInteger);
  if (*number < 0 || *number >= DatabaseCountFor(ctx.services, ctx.session))
    return ctx.reply.Error("ERR Out of range database");
  const store::Database& db = ctx.keyspace.db(static_cast<int>(*number));
  ctx.reply.Verbatim(
      "txt", "[Dictionary HT]\n" + HashTableText(db.size()) + "[Expires HT]\n" + HashTableText(db.volatile_count()));
}

void DebugHtstatsKey(CommandContext& ctx) {
  const store::EntryRef entry = ctx.db().Peek(ctx.argv[2]);
  if (!entry || ctx.db().IsExpired(entry)) return ctx.reply.Error(kNoSuchKey);
  if (!CheckReadable(ctx, entry)) return;
  if (const std::string_view encoding = entry.encoding_name(); encoding != "hashtable" && encoding != "skiplist")
    return ctx.reply.Error("ERR The value stored at the specified key is not represented using an hash table");
  ctx.reply.Verbatim("txt", HashTableText(entry.object()->size()));
}

struct Word {
  std::string_view name;
  size_t argc_min, argc_max;
  CommandHandler handler;
  std::string_view usage, summary;
};
constexpr Word kWords[] = {
    {"aof-flush-sleep", 3, 3, DebugSwitch<&config::DebugSwitches::aof_flush_sleep_us>, "AOF-FLUSH-SLEEP <microseconds>",
     "Waits before each write to the append-only file."},
    {"assert", 2, 2, DebugAssert, "ASSERT", "Crashes the server with a failed assertion."},
    {"change-repl-id", 2, 2, DebugChangeReplId, "CHANGE-REPL-ID",
     "Changes the replication ID, so that reconnecting replicas need a full synchronisation."},
    {"clusterlink", 5, 5, DebugClusterLink, "CLUSTERLINK KILL <to|from|all> <node-id>",
     "Closes the cluster bus link to a node, the link from it, or both."},
    {"config-rewrite-force-all", 2, 2, DebugConfigRewriteForceAll, "CONFIG-REWRITE-FORCE-ALL",
     "Like CONFIG REWRITE, but also writes the options that have their default value."},
    {"cross-slot-locks", 3, 3, DebugSwitch<&config::DebugSwitches::cross_slot_locks>, "CROSS-SLOT-LOCKS <0|1>",
     "Sets whether transactions across slots lock their slots. Without locks they are not isolated."},
    {"cross-slot-small-bytes", 3, 3, DebugSwitch<&config::DebugSwitches::cross_slot_small_bytes>,
     "CROSS-SLOT-SMALL-BYTES <bytes>", "Sets the size up to which a script with keys of several slots copies a value."},
    {"digest", 2, 2, DebugDigest, "DIGEST", "Returns a digest of the dataset."},
    {"digest-value", 2, SIZE_MAX, DebugDigestValue, "DIGEST-VALUE [<key> ...]", "Returns a digest of each value."},
    {"drop-cluster-packet-filter", 3, 3, DebugDropClusterPacketFilter, "DROP-CLUSTER-PACKET-FILTER <type>",
     "Drops incoming cluster bus messages of this type (0 is PING); -1 drops none, -2 drops all."},
    {"error", 3, 3, DebugError, "ERROR <text>", "Replies with this error."},
    {"htstats", 3, 4, DebugHtstats, "HTSTATS <db> [full]",
     "Reports the numbers of keys and of keys with a TTL in the format of Redis's hash tables. FULL has no effect."},
    {"htstats-key", 3, 4, DebugHtstatsKey, "HTSTATS-KEY <key> [full]",
     "Like HTSTATS, for a large hash, set or sorted set."},
    {"loadaof", 2, 2, DebugLoadAof, "LOADAOF", "Empties the dataset and loads the append-only file."},
    {"log", 3, 3, DebugLog, "LOG <text>", "Writes a line into the log."},
    {"object", 3, 4, DebugObject, "OBJECT <key>", "Describes how a value is stored."},
    {"panic", 2, 2, DebugPanic, "PANIC", "Crashes the server with SIGABRT."},
    {"pause-cron", 3, 3, DebugSwitch<&config::DebugSwitches::pause_cron>, "PAUSE-CRON <0|1>",
     "Pauses periodic tasks: expiry, timeouts, save points and replication timers. Cluster timers keep running."},
    {"populate", 3, 5, DebugPopulate, "POPULATE <count> [<prefix>] [<size>]",
     "Creates keys <prefix>:<number> that do not exist yet; nothing is propagated."},
    {"protocol", 3, 3, DebugProtocol, "PROTOCOL <type>", "Replies with a value of this type."},
    {"quicklist-packed-threshold", 3, 3, DebugQuicklistPackedThreshold, "QUICKLIST-PACKED-THRESHOLD <bytes>",
     "Has no effect. Accepted for Redis's test suites."},
    {"reload", 2, SIZE_MAX, DebugReload, "RELOAD [NOSAVE] [NOFLUSH] [MERGE]",
     "Saves an RDB file (unless NOSAVE), empties the dataset (unless NOFLUSH), and loads the file."},
    {"replicate", 3, SIZE_MAX, DebugReplicate, "REPLICATE <command> [<arg> ...]",
     "Sends a command only to the replicas. Their data may then differ from the primary's."},
    {"replybuffer", 4, 4, DebugReplyBuffer, "REPLYBUFFER PEAK-RESET-TIME <never|reset|milliseconds>, RESIZING <0|1>",
     "Sets the idle time after which a client's output buffer is released, or turns releasing on or off."},
    {"sdslen", 3, 3, DebugSdsLen, "SDSLEN <key>", "Returns the lengths of a key and its string value."},
    {"segfault", 2, 2, DebugSegfault, "SEGFAULT", "Crashes the server with SIGSEGV."},
    {"set-active-expire", 3, 3, DebugSetActiveExpire, "SET-ACTIVE-EXPIRE <0|1>",
     "Sets whether expired keys are deleted in the background."},
    {"set-skip-checksum-validation", 3, 3, DebugSwitch<&config::DebugSwitches::skip_checksums>,
     "SET-SKIP-CHECKSUM-VALIDATION <0|1>", "Sets whether the checksums of RDB files and RESTORE payloads are ignored."},
    {"sleep", 3, 3, DebugSleep, "SLEEP <seconds>", "Blocks the server for this long; decimals are allowed."},
    {"stringmatch-len", 4, 4, DebugStringmatchLen, "STRINGMATCH-LEN <length> <pattern>",
     "Matches the pattern against that many letters A."},
};

void DebugHelp(CommandContext& ctx) {
  ctx.reply.Array(static_cast<int64_t>(2 * std::size(kWords) + 3));
  ctx.reply.SimpleString("DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
  for (const Word& word : kWords) {
    ctx.reply.SimpleString(word.usage);
    ctx.reply.SimpleString("    " + std::string(word.summary));
  }
  ctx.reply.SimpleString("HELP");
  ctx.reply.SimpleString("    Lists the subcommands.");
}

void Debug(CommandContext& ctx) {
  if (!MayUse(ctx.config.enable_debug_command, ctx.session))
    return ctx.reply.Error(
        "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a "
        "local connection, otherwise you need to set this option in the configuration file, and then restart the "
        "server.");
  const size_t argc = ctx.argv.size();
  if (argc == 2 && protocol::EqualsIgnoreCase(ctx.argv[1], "help")) return DebugHelp(ctx);
  for (const Word& word : kWords)
    if (protocol::EqualsIgnoreCase(ctx.argv[1], word.name) && argc >= word.argc_min && argc <= word.argc_max)
      return word.handler(ctx);
  RefuseSyntax(ctx);
}

constexpr CommandRow kDebugTable[] = {
    {.name = "debug",
     .arity = -2,
     .flags = kAdmin | kNoScript | kLoading | kStale | kUntouched | kSystemCommand,
     .handler = Debug,
     .group = Group::kServer,
     .since = "1.0.0",
     .complexity = "Depends on the subcommand.",
     .summary = "Commands for tests of the server.",
     .across = {.forwarding = Forwarding::kDebug}},
};

}  // namespace

std::span<const CommandRow> DebugCommands() { return kDebugTable; }

}  // namespace tessera
