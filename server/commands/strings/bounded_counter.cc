// INCREX: a counter with bounds and an expiry. It is propagated as a SET of the result.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <optional>
#include <string>

#include "server/commands/specs.h"
#include "server/commands/strings/expiry_option.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using store::EntryRef;

struct Options {
  bool by_float = false;
  std::string_view amount = "1";
  std::optional<std::string_view> lower, upper;
  bool saturates = false;
  ExpiryOption option;
  bool persist = false;
  std::optional<bool> must_exist;  // XX or NX
  bool only_first = false;         // ENX: an expiry that there is stays
};

// Replies and returns false on an error.
bool ReadOptions(CommandContext& ctx, Options& options) {
  protocol::ArgReader args(ctx.argv, 2);
  bool amount_given = false;
  while (args.HasNext()) {
    const bool by_float = protocol::EqualsIgnoreCase(args.Peek(), "BYFLOAT");
    if (!amount_given && (args.Check("BYFLOAT", 1) || args.Check("BYINT", 1))) {
      options.by_float = by_float;
      options.amount = args.Next();
      amount_given = true;
    } else if (!options.lower && args.Check("LBOUND", 1)) {
      options.lower = args.Next();
    } else if (!options.upper && args.Check("UBOUND", 1)) {
      options.upper = args.Next();
    } else if (!options.must_exist && args.Check("NX")) {
      options.must_exist = false;
    } else if (!options.must_exist && args.Check("XX")) {
      options.must_exist = true;
    } else if (!options.saturates && args.Check("SATURATE")) {
      options.saturates = true;
    } else if (!options.only_first && !options.persist && args.Check("ENX")) {
      options.only_first = true;
    } else if (!options.persist && !options.only_first && !options.option.given && args.Check("PERSIST")) {
      options.persist = true;
    } else if (options.persist || options.option.given || !CheckExpiryOption(args, options.option)) {
      args.SyntaxError();
    }
  }
  if (!args.ok()) ctx.reply.Error(args.error());
  return args.ok();
}

// ---- the two kinds of numbers

struct Integers {
  using Number = int64_t;
  using Wide = __int128;  // holds every sum and difference
  static constexpr std::string_view kKind = "an integer or out of range";
  static constexpr std::string_view kEvent = "incrby";

  static std::optional<Number> Parse(std::string_view text) { return protocol::ParseInt64(text); }
  static bool IsInfinite(Number) { return false; }
  static std::string Text(Number number) { return fmt::to_string(number); }
  static void Reply(CommandContext& ctx, Number number) { ctx.reply.Integer(number); }
  static bool Store(CommandContext& ctx, Number number) { return ctx.db().SetInteger(ctx.argv[1], number); }
};

struct Floats {
  using Number = long double;
  using Wide = long double;
  static constexpr std::string_view kKind = "a valid float";
  static constexpr std::string_view kEvent = "incrbyfloat";

  static std::optional<Number> Parse(std::string_view text) { return protocol::ParseLongDouble(text); }
  static bool IsInfinite(Number number) { return std::isinf(number); }
  static std::string Text(Number number) { return protocol::LongDoubleText(number); }
  static void Reply(CommandContext& ctx, Number number) { ctx.reply.Double(static_cast<double>(number), Text(number)); }
  static bool Store(CommandContext& ctx, Number number) {
    return ctx.db().SetString(ctx.argv[1], Text(number), store::Expiry::Keep(), store::StringForm::kPlain);
  }
};

template <typename Kind>
bool Read(CommandContext& ctx, std::string_view name, std::string_view text, typename Kind::Number& number) {
  const auto parsed = Kind::Parse(text);
  if (!parsed) {
    ctx.reply.Error(fmt::format("ERR {} is not {}", name, Kind::kKind));
    return false;
  }
  number = *parsed;
  return true;
}

// ---- the command

template <typename Number>
struct Step {
  Number amount = 0;
  Number lower = std::numeric_limits<Number>::lowest(), upper = std::numeric_limits<Number>::max();
};

// Replies and returns false on an error.
template <typename Kind>
bool ReadStep(CommandContext& ctx, const Options& options, Step<typename Kind::Number>& step) {
  using Number = typename Kind::Number;
  if (!Read<Kind>(ctx, "Increment", options.amount, step.amount)) return false;
  std::string_view error;
  if (Kind::IsInfinite(step.amount)) {
    error = "ERR BYFLOAT increment cannot be Infinity";
  } else if ((options.lower && !Read<Kind>(ctx, "LBOUND", *options.lower, step.lower)) ||
             (options.upper && !Read<Kind>(ctx, "UBOUND", *options.upper, step.upper))) {
    return false;
  } else if (step.lower > step.upper) {
    error = "ERR LBOUND can't be greater than UBOUND";
  } else if (options.only_first && !options.option.given) {
    error = "ERR ENX flag requires an expiration";
  }
  if (!error.empty()) ctx.reply.Error(error);
  step.lower = std::max(step.lower, std::numeric_limits<Number>::lowest());
  step.upper = std::min(step.upper, std::numeric_limits<Number>::max());
  return error.empty();
}

template <typename Number>
void ReplyPair(CommandContext& ctx, void (*reply)(CommandContext&, Number), Number value, Number applied) {
  ctx.reply.Array(2);
  reply(ctx, value);
  reply(ctx, applied);
}

template <typename Kind>
void Increment(CommandContext& ctx, const Options& options) {
  using Number = typename Kind::Number;
  using Wide = typename Kind::Wide;
  Step<Number> step;
  int64_t unix_ms = 0;
  if (!ReadStep<Kind>(ctx, options, step)) return;
  if (options.option.given && !ResolveExpiry(ctx, options.option, unix_ms)) return;

  const std::string_view key = ctx.argv[1];
  const EntryRef entry = ctx.FindForWrite(key);
  if (!CheckString(ctx, entry)) return;
  store::IntScratch scratch;
  Number value = 0;
  if (entry && !Read<Kind>(ctx, "value", entry.AsString(scratch), value)) return;
  if (Kind::IsInfinite(value)) return ctx.reply.Error("ERR value cannot be Infinity");
  if (options.must_exist == !entry) return ReplyPair<Number>(ctx, Kind::Reply, value, 0);

  const Wide sum = Wide{value} + step.amount;
  const bool within = sum >= step.lower && sum <= step.upper;
  if (!within && !options.saturates) return ReplyPair<Number>(ctx, Kind::Reply, value, 0);
  const auto result = static_cast<Number>(std::clamp<Wide>(sum, step.lower, step.upper));
  const Wide applied = Wide{result} - value;
  if (applied > std::numeric_limits<Number>::max() || applied < std::numeric_limits<Number>::lowest())
    return ctx.reply.Error("ERR applied increment would overflow");

  const bool expired_before = entry && entry.has_expiry();
  const bool expires = options.option.given && !(options.only_first && expired_before);
  if (expires && IsAlreadyExpired(ctx, unix_ms)) {
    if (entry) DeleteAsExpired(ctx, key);
    return ReplyPair<Number>(ctx, Kind::Reply, result, static_cast<Number>(applied));
  }
  if (!Kind::Store(ctx, result)) return ctx.reply.Error(kOutOfMemory);
  ctx.Notify('$', Kind::kEvent, key);
  const std::string text = Kind::Text(result);
  if (expires) {
    ctx.db().SetExpiry(key, unix_ms);
    ctx.Notify('g', "expire", key);
    ctx.Propagate({"SET", key, text, "PXAT", NumberText(unix_ms)});
  } else if (options.persist) {
    if (expired_before) {
      ctx.db().ClearExpiry(key);
      ctx.Notify('g', "persist", key);
    }
    ctx.Propagate({"SET", key, text});
  } else {
    ctx.Propagate({"SET", key, text, "KEEPTTL"});
  }
  ReplyPair<Number>(ctx, Kind::Reply, result, static_cast<Number>(applied));
}

void IncrEx(CommandContext& ctx) {
  Options options;
  if (!ReadOptions(ctx, options)) return;
  options.by_float ? Increment<Floats>(ctx, options) : Increment<Integers>(ctx, options);
}

// ---- command definitions

constexpr ArgSpec kAmounts[] = {{.name = "float", .type = ArgType::kDouble, .token = "BYFLOAT"},
                                {.name = "integer", .type = ArgType::kInteger, .token = "BYINT"}};
constexpr ArgSpec kIncrexExpiration[] = {
    {.name = "seconds", .type = ArgType::kInteger, .token = "EX"},
    {.name = "milliseconds", .type = ArgType::kInteger, .token = "PX"},
    {.name = "unix-time-seconds", .type = ArgType::kUnixTime, .token = "EXAT"},
    {.name = "unix-time-milliseconds", .type = ArgType::kUnixTime, .token = "PXAT"},
    {.name = "persist", .type = ArgType::kPureToken, .token = "PERSIST"}};
constexpr ArgSpec kConditions[] = {{.name = "nx", .type = ArgType::kPureToken, .token = "NX"},
                                   {.name = "xx", .type = ArgType::kPureToken, .token = "XX"}};
constexpr ArgSpec kArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .since = "9.2.0", .children = kConditions},
    {.name = "increment", .type = ArgType::kOneOf, .flags = kOptional, .children = kAmounts},
    {.name = "saturate",
     .type = ArgType::kPureToken,
     .flags = kOptional,
     .token = "SATURATE",
     .summary = "Stops at the bound, or at the type's limit, instead of leaving the value unchanged."},
    {.name = "lowerbound", .flags = kOptional, .token = "LBOUND", .summary = "Has the same type as the increment."},
    {.name = "upperbound", .flags = kOptional, .token = "UBOUND", .summary = "Has the same type as the increment."},
    {.name = "expiration", .type = ArgType::kOneOf, .flags = kOptional, .children = kIncrexExpiration},
    {.name = "enx",
     .type = ArgType::kPureToken,
     .flags = kOptional,
     .token = "ENX",
     .summary = "The expiry is set only if the key has none."}};

constexpr CommandRow kBoundedCounterTable[] = {
    {.name = "increx",
     .arity = -2,
     .flags = kWrite | kDenyOom | kFast,
     .acl = kAclString,
     .handler = IncrEx,
     .keys = kReadsAndUpdatesKey,
     .group = Group::kString,
     .since = "8.8.0",
     .complexity = "O(1)",
     .summary = "Adds to the number a key holds, within bounds, and sets when it expires; a missing key counts as 0.",
     .args = kArgs},
};

}  // namespace

std::span<const CommandRow> BoundedCounterCommands() { return kBoundedCounterTable; }

}  // namespace tessera
