// Strings that are changed or deleted only if they are what the client takes them for: MSETEX, DELEX, DELIFEQ, and
// DIGEST to compare long ones by. In the stream they are SET, MSET and DEL, which every replica knows.
#include <limits>
#include <vector>

#include "server/commands/specs.h"
#include "server/commands/strings/expiry_option.h"
#include "server/commands/strings/value_condition.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::Expiry;

// ---- MSETEX

struct SetSeveral {
  Argv pairs;
  ExpiryOption option;
  bool nx = false, xx = false, keep_ttl = false;
};

// Replies and returns false on an error.
bool ReadSetSeveral(CommandContext& ctx, SetSeveral& wanted) {
  protocol::ArgReader args(ctx.argv, 1);
  const bool of_valkey = ctx.session.of_valkey;
  const auto count = static_cast<size_t>(
      args.NextIntBetween(1, std::numeric_limits<int32_t>::max(),
                          of_valkey ? "ERR invalid numkeys value or out of range" : "ERR invalid numkeys value"));
  if (args.ok() && args.Remaining() / 2 < count)
    args.Fail(of_valkey ? kSyntaxError : "ERR wrong number of key-value pairs");
  if (args.ok()) {
    wanted.pairs = ctx.argv.subspan(args.index(), 2 * count);
    args.Skip(2 * count);
  }
  while (args.HasNext()) {
    // Both vendors propagate a repeated option unchanged, followed by PXAT.
    if (IsReplay(ctx.session) && protocol::EqualsIgnoreCase(args.Peek(), "PXAT")) wanted.option = {};
    if (!wanted.xx && args.Check("NX")) {
      wanted.nx = true;
    } else if (!wanted.nx && args.Check("XX")) {
      wanted.xx = true;
    } else if (!wanted.option.given && args.Check("KEEPTTL")) {
      wanted.keep_ttl = true;
    } else if (wanted.keep_ttl || !CheckExpiryOption(args, wanted.option)) {
      args.SyntaxError();
    }
  }
  if (!args.ok()) ctx.reply.Error(args.error());
  return args.ok();
}

void Propagate(CommandContext& ctx, const SetSeveral& wanted, int64_t unix_ms) {
  if (!wanted.option.given && !wanted.keep_ttl) {
    std::vector<std::string_view> command = {"MSET"};
    command.insert(command.end(), wanted.pairs.begin(), wanted.pairs.end());
    return ctx.PropagateIn(ctx.session.db, command);
  }
  for (size_t i = 0; i < wanted.pairs.size(); i += 2) {
    const std::string_view key = wanted.pairs[i], value = wanted.pairs[i + 1];
    if (wanted.keep_ttl) {
      ctx.Propagate({"SET", key, value, "KEEPTTL"});
    } else {
      ctx.Propagate({"SET", key, value, "PXAT", NumberText(unix_ms)});
    }
  }
}

void MSetEx(CommandContext& ctx) {
  SetSeveral wanted;
  if (!ReadSetSeveral(ctx, wanted)) return;
  int64_t unix_ms = 0;
  if (wanted.option.given && !ResolveExpiry(ctx, wanted.option, unix_ms)) return;
  for (size_t i = 0; (wanted.nx || wanted.xx) && i < wanted.pairs.size(); i += 2) {
    const bool exists = static_cast<bool>(ctx.FindForWrite(wanted.pairs[i]));
    if (exists ? wanted.nx : wanted.xx) return ctx.reply.Integer(0);
  }
  const Expiry expiry = wanted.option.given ? Expiry::AtMs(unix_ms) : wanted.keep_ttl ? Expiry::Keep() : Expiry::None();
  for (size_t i = 0; i < wanted.pairs.size(); i += 2) {
    if (!ctx.db().SetString(wanted.pairs[i], wanted.pairs[i + 1], expiry)) {
      wanted.pairs = wanted.pairs.first(i);
      if (i > 0) Propagate(ctx, wanted, unix_ms);
      return ctx.reply.Error(kOutOfMemory);
    }
    if (wanted.option.given) ctx.Notify('g', "expire", wanted.pairs[i]);
    ctx.Notify('$', "set", wanted.pairs[i]);
  }
  Propagate(ctx, wanted, unix_ms);
  ctx.reply.Integer(1);
}

// ---- DELEX, DELIFEQ, DIGEST

void Delete(CommandContext& ctx, std::string_view key) {
  ctx.db().Erase(key);
  ctx.Notify('g', "del", key);
  ctx.Propagate({"DEL", key});
  ctx.reply.Integer(1);
}

void DelEx(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  if (ctx.argv.size() == 2) return ctx.FindForWrite(key) ? Delete(ctx, key) : ctx.reply.Integer(0);
  if (ctx.argv.size() != 4) return RefuseArity(ctx);
  const EntryRef entry = ctx.Find(key);
  if (!entry) return ctx.reply.Integer(0);
  if (entry.type() != store::Type::kString)
    return ctx.reply.Error("ERR Key should be of string type if conditions are specified");
  const ValueCondition condition = {ConditionCalled(ctx.argv[2]), ctx.argv[3]};
  if (!condition.given()) return ctx.reply.Error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
  const Verdict verdict = Judge(ctx, condition, entry);
  if (verdict == Verdict::kMet) return Delete(ctx, key);
  if (verdict == Verdict::kNotMet) ctx.reply.Integer(0);
}

void DelIfEq(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckString(ctx, entry)) return;
  if (Judge(ctx, {ValueCondition::Kind::kEqual, ctx.argv[2]}, entry) == Verdict::kMet) return Delete(ctx, key);
  ctx.reply.Integer(0);
}

void DigestOfKey(CommandContext& ctx) {
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckString(ctx, entry)) return;
  if (!entry) return ctx.reply.Null();
  store::IntScratch scratch;
  ctx.reply.Bulk(DigestOf(entry.AsString(scratch)));
}

// ---- command definitions

constexpr KeySpec kSetsCountedKeys[] = {
    {.flags = kKeyOW | kKeyUpdate, .index = 1, .find = KeySpec::Find::kKeyNum, .step = 2, .first_key = 1}};
constexpr KeySpec kDeletesKey[] = {{.flags = kKeyRM | kKeyDelete, .index = 1}};
constexpr KeySpec kDelexKeys[] = {{.flags = kKeyRW | kKeyDelete | kKeyVariableFlags, .index = 1}};
// Without a condition nothing depends on the value.
bool FindDelexKey(Argv argv, std::vector<KeyPosition>& keys) {
  keys.push_back({1, static_cast<uint16_t>((argv.size() > 2 ? kKeyRW : kKeyRM) | kKeyDelete)});
  return true;
}

constexpr ArgSpec kMsetexPair[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0}, {.name = "value"}};
constexpr ArgSpec kExistence[] = {{.name = "nx", .type = ArgType::kPureToken, .token = "NX"},
                                  {.name = "xx", .type = ArgType::kPureToken, .token = "XX"}};
constexpr ArgSpec kExpiration[] = {{.name = "seconds", .type = ArgType::kInteger, .token = "EX"},
                                   {.name = "milliseconds", .type = ArgType::kInteger, .token = "PX"},
                                   {.name = "unix-time-seconds", .type = ArgType::kUnixTime, .token = "EXAT"},
                                   {.name = "unix-time-milliseconds", .type = ArgType::kUnixTime, .token = "PXAT"},
                                   {.name = "keepttl", .type = ArgType::kPureToken, .token = "KEEPTTL"}};
constexpr ArgSpec kMSetExArgs[] = {
    {.name = "numkeys", .type = ArgType::kInteger},
    {.name = "data", .type = ArgType::kBlock, .flags = kMultiple, .children = kMsetexPair},
    {.name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kExistence},
    {.name = "expiration", .type = ArgType::kOneOf, .flags = kOptional, .children = kExpiration}};
constexpr ArgSpec kComparison[] = {{.name = "ifeq-value", .token = "IFEQ"},
                                   {.name = "ifne-value", .token = "IFNE"},
                                   {.name = "ifdeq-digest", .type = ArgType::kInteger, .token = "IFDEQ"},
                                   {.name = "ifdne-digest", .type = ArgType::kInteger, .token = "IFDNE"}};
constexpr ArgSpec kDelexArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kComparison}};
constexpr std::string_view kMSetExTips[] = {"request_policy:multi_shard", "response_policy:all_succeeded"};

constexpr CommandRow kConditionalStringsTable[] = {
    {.name = "msetex",
     .arity = -4,
     .flags = kWrite | kDenyOom | kMovableKeys,
     .acl = kAclString,
     .handler = MSetEx,
     .keys = kSetsCountedKeys,
     .group = Group::kString,
     .since = "8.4.0",
     .complexity = "O(N) for N keys.",
     .summary = "Sets several keys with one expiry, optionally only if all or none of them exist.",
     .args = kMSetExArgs,
     .tips = kMSetExTips,
     .across = {.needs = Needs::kType, .repetition = Repetition::kSetForEachKey}},
    {.name = "delex",
     .arity = -2,
     .flags = kWrite | kFast,
     .acl = kAclString,
     .handler = DelEx,
     .keys = kDelexKeys,
     .find_keys = FindDelexKey,
     .group = Group::kString,
     .since = "8.4.0",
     .complexity = "O(1); O(N) with a digest, for a value of N bytes.",
     .summary = "Deletes a key, optionally depending on its string value or the value's digest.",
     .args = kDelexArgs},
    {.name = "delifeq",
     .arity = 3,
     .flags = kWrite | kFast,
     .acl = kAclString,
     .handler = DelIfEq,
     .keys = kDeletesKey,
     .group = Group::kString,
     .since = "9.0.0",
     .complexity = "O(1)",
     .summary = "Deletes a key if it holds the string given.",
     .args = kMsetexPair},
    {.name = "digest",
     .arity = 2,
     .flags = kReadOnly | kFast,
     .acl = kAclString,
     .handler = DigestOfKey,
     .keys = kReadsKey,
     .group = Group::kString,
     .since = "8.4.0",
     .complexity = "O(N) for a value of N bytes.",
     .summary = "Returns the XXH3 digest of a string value, for use in conditions.",
     .args = kOneKey},
};

}  // namespace

std::span<const CommandRow> ConditionalStringCommands() { return kConditionalStringsTable; }

}  // namespace tessera
