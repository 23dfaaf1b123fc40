// Strings as numbers: INCR and its relatives. INCR allocates nothing.
#include <cmath>
#include <limits>

#include "server/commands/data.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::IntScratch;

[[gnu::flatten]] void Add(CommandContext& ctx, int64_t amount) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckString(ctx, entry)) return;
  int64_t value = 0;
  if (entry) {
    const auto stored = entry.AsInteger();
    if (!stored) return ctx.reply.Error(kNotAnInteger);
    value = *stored;
  }
  if (__builtin_add_overflow(value, amount, &value))
    return ctx.reply.Error("ERR increment or decrement would overflow");
  if (!ctx.db().SetInteger(key, value)) return ctx.reply.Error(kOutOfMemory);
  ctx.Notify('$', "incrby", key);
  ctx.reply.Integer(value);
}

void Incr(CommandContext& ctx) { Add(ctx, 1); }
void Decr(CommandContext& ctx) { Add(ctx, -1); }

void IncrBy(CommandContext& ctx) {
  int64_t amount;
  if (ReadInteger(ctx, ctx.argv[2], amount)) Add(ctx, amount);
}

void DecrBy(CommandContext& ctx) {
  int64_t amount;
  if (!ReadInteger(ctx, ctx.argv[2], amount)) return;
  if (amount == std::numeric_limits<int64_t>::min()) return ctx.reply.Error("ERR decrement would overflow");
  Add(ctx, -amount);
}

void IncrByFloat(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckString(ctx, entry)) return;
  IntScratch scratch;
  const auto value = entry ? protocol::ParseLongDouble(entry.AsString(scratch)) : std::optional<long double>(0);
  const auto amount = protocol::ParseLongDouble(ctx.argv[2]);
  if (!value || !amount) return ctx.reply.Error(kNotAFloat);
  const long double sum = *value + *amount;
  if (std::isnan(sum) || std::isinf(sum)) return ctx.reply.Error("ERR increment would produce NaN or Infinity");
  const std::string text = protocol::LongDoubleText(sum);
  if (!ctx.db().SetString(key, text, store::Expiry::Keep(), store::StringForm::kPlain))
    return ctx.reply.Error(kOutOfMemory);
  ctx.Notify('$', "incrbyfloat", key);
  // The sum, not the amount: floating point may differ between machines.
  ctx.Propagate({"SET", key, text, "KEEPTTL"});
  ctx.reply.Bulk(text);
}

// ---- rows

constexpr ArgSpec kIncrbyArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                   {.name = "increment", .type = ArgType::kInteger}};
constexpr ArgSpec kDecrbyArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                   {.name = "decrement", .type = ArgType::kInteger}};
constexpr ArgSpec kIncrbyfloatArgs[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                        {.name = "increment", .type = ArgType::kDouble}};

constexpr CommandRow CounterCommand(std::string_view name, int arity, CommandHandler handler, std::string_view since,
                                    std::string_view summary, std::span<const ArgSpec> args) {
  return {.name = name,
          .arity = arity,
          .flags = kWrite | kDenyOom | kFast,
          .acl = kAclString,
          .handler = handler,
          .keys = kReadsAndUpdatesKey,
          .group = Group::kString,
          .since = since,
          .complexity = "O(1)",
          .summary = summary,
          .args = args};
}

constexpr CommandRow kCountersTable[] = {
    CounterCommand("incr", 2, Incr, "1.0.0", "Adds one to the integer a key holds; a missing key counts as 0.",
                   kOneKey),
    CounterCommand("decr", 2, Decr, "1.0.0", "Subtracts one from the integer a key holds; a missing key counts as 0.",
                   kOneKey),
    CounterCommand("incrby", 3, IncrBy, "1.0.0",
                   "Adds an amount to the integer a key holds; a missing key counts as 0.", kIncrbyArgs),
    CounterCommand("decrby", 3, DecrBy, "1.0.0",
                   "Subtracts an amount from the integer a key holds; a missing key counts as 0.", kDecrbyArgs),
    CounterCommand("incrbyfloat", 3, IncrByFloat, "2.6.0",
                   "Adds an amount to the decimal number a key holds; a missing key counts as 0.", kIncrbyfloatArgs),
};

}  // namespace

std::span<const CommandRow> CounterCommands() { return kCountersTable; }

}  // namespace tessera
