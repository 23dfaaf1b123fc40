// Commands that walk over the keys of a database: KEYS, SCAN, RANDOMKEY, DBSIZE.
#include <string>

#include "server/commands/element_scan.h"
#include "server/commands/keys/all_shards.h"
#include "server/commands/keys/key_walks.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using store::EntryRef;

void Keys(CommandContext& ctx) {
  if (all_shards::AreNeeded(ctx)) return all_shards::Query(ctx);
  ReplyWithAllKeys(ctx, ctx.argv[1]);
}

void Scan(CommandContext& ctx) {
  const std::optional<uint64_t> start = ReadCursor(ctx, ctx.argv[1]);
  if (!start) return;
  std::string_view pattern = "*";
  std::optional<std::string_view> type;
  int64_t count = 10;
  protocol::ArgReader args(ctx.argv, 2);
  while (args.HasNext()) {
    if (args.Check("COUNT", 1)) {
      count = args.NextInt<int64_t>();
      if (args.ok() && count < 1) args.SyntaxError();
    } else if (args.Check("MATCH", 1)) {
      pattern = args.Next();
    } else if (args.Check("TYPE", 1)) {
      type = args.Next();
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) return ctx.reply.Error(args.error());
  if (ctx.session.is_forwarded()) return all_shards::Scan(ctx, {pattern, type, count});
  ReplyWithScannedKeys(ctx, *start, static_cast<uint64_t>(count), pattern, type);
}

void RandomKey(CommandContext& ctx) {
  if (all_shards::AreNeeded(ctx)) return all_shards::Query(ctx);
  // Where expired keys may not be deleted there may be nothing else: stop looking at some point.
  for (int tries = 0; tries < 100;) {
    const EntryRef entry = ctx.db().RandomEntry();
    if (!entry) break;
    if (!ctx.db().IsExpired(entry)) return ctx.reply.Bulk(entry.key());
    if (ctx.keyspace.expiry_mode() == store::ExpiryMode::kDeleteExpired) {
      const std::string key(entry.key());
      ctx.db().Erase(key);
    } else if (++tries == 100) {
      return ctx.reply.Bulk(entry.key());
    }
  }
  ctx.reply.Null();
}

void DbSize(CommandContext& ctx) {
  if (all_shards::AreNeeded(ctx)) return all_shards::Query(ctx);
  ctx.reply.Integer(static_cast<int64_t>(ctx.db().size()));
}

// ---- rows

constexpr ArgSpec kKeysArgs[] = {{.name = "pattern", .type = ArgType::kPattern}};
constexpr std::string_view kKeysTips[] = {"request_policy:all_shards", "nondeterministic_output_order"};
constexpr ArgSpec kScanArgs[] = {
    {.name = "cursor", .type = ArgType::kInteger},
    {.name = "pattern", .type = ArgType::kPattern, .flags = kOptional, .token = "MATCH"},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    {.name = "type", .type = ArgType::kString, .flags = kOptional, .token = "TYPE", .since = "6.0.0"}};
constexpr std::string_view kScanTips[] = {"nondeterministic_output", "request_policy:special",
                                          "response_policy:special"};
constexpr HistoryEntry kScanHistory[] = {{"6.0.0", "`TYPE`."}};
constexpr std::string_view kRandomkeyTips[] = {"request_policy:all_shards", "response_policy:special",
                                               "nondeterministic_output"};
constexpr std::string_view kDbsizeTips[] = {"request_policy:all_shards", "response_policy:agg_sum"};

constexpr CommandRow kScanTable[] = {
    {.name = "keys",
     .arity = 2,
     .flags = kReadOnly,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = Keys,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(N) for N keys in the database.",
     .summary = "Lists all keys that match a pattern.",
     .args = kKeysArgs,
     .tips = kKeysTips,
     .across = {.forwarding = Forwarding::kAllKeys, .merging = Merging::kJoinAggregates}},
    {.name = "scan",
     .arity = -2,
     .flags = kReadOnly,
     .acl = kAclKeyspace,
     .handler = Scan,
     .group = Group::kGeneric,
     .since = "2.8.0",
     .complexity = "O(1) per call, O(N) for a full iteration over N keys.",
     .summary = "Iterates over the keys of the database in batches.",
     .args = kScanArgs,
     .tips = kScanTips,
     .history = kScanHistory,
     .across = {.forwarding = Forwarding::kScan}},
    {.name = "randomkey",
     .arity = 1,
     .flags = kReadOnly,
     .acl = kAclKeyspace,
     .handler = RandomKey,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Picks a random key of the selected database.",
     .tips = kRandomkeyTips,
     .across = {.forwarding = Forwarding::kAllKeys, .merging = Merging::kAnyValue}},
    {.name = "dbsize",
     .arity = 1,
     .flags = kReadOnly | kFast,
     .acl = kAclKeyspace,
     .handler = DbSize,
     .group = Group::kServer,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Counts the keys of the selected database.",
     .tips = kDbsizeTips,
     .across = {.forwarding = Forwarding::kAllKeys, .merging = Merging::kSum}},
};

}  // namespace

std::span<const CommandRow> ScanCommands() { return kScanTable; }

}  // namespace tessera
