// Commands on the contents of arrays: ARGREP finds values by text, and AROP aggregates them.
#include <fmt/format.h>
#include <tre/tre.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>

#include "protocol/ascii.h"
#include "protocol/glob.h"
#include "server/commands/arrays/arrays.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::Array;
using store::EntryRef;

// ---- ARGREP

// One thing that a value is asked. Regular expressions are POSIX's extended ones.
class Predicate {
 public:
  enum class Kind : uint8_t { kExact, kMatch, kGlob, kRegex };
  Predicate(Kind kind, std::string_view text) : kind_(kind), text_(text) {}

  // Why it cannot be asked, if so.
  std::string Prepare(bool any_case) {
    any_case_ = any_case;
    if (kind_ != Kind::kRegex) return {};
    if (text_.empty()) return "ERR regular expression is empty";
    if (GrowsTooLarge(text_)) return "ERR regular expression repeats too much";
    auto regex = std::make_unique<regex_t>();
    if (const int code = tre_regncomp(regex.get(), text_.data(), text_.size(),
                                      REG_EXTENDED | REG_NOSUB | (any_case ? REG_ICASE : 0))) {
      char why[128];
      tre_regerror(code, regex.get(), why, sizeof why);
      return fmt::format("ERR invalid regular expression: {}", why);
    }
    regex_.reset(regex.release());
    return tre_have_backrefs(regex_.get()) != 0 ? "ERR regular expression backreferences are not supported" : "";
  }

  bool Fits(std::string_view value) const {
    switch (kind_) {
      case Kind::kExact:
        return any_case_ ? EqualsIgnoreCase(value, text_) : value == text_;
      case Kind::kMatch:
        if (!any_case_) return value.find(text_) != std::string_view::npos;
        return text_.empty() || std::search(value.begin(), value.end(), text_.begin(), text_.end(), [](char a, char b) {
                                  return protocol::LowerAscii(a) == protocol::LowerAscii(b);
                                }) != value.end();
      case Kind::kGlob:
        return protocol::GlobMatch(text_, value,
                                   any_case_ ? protocol::GlobCase::kInsensitive : protocol::GlobCase::kSensitive);
      case Kind::kRegex:
        break;
    }
    return tre_regnexec(regex_.get(), value.data(), value.size(), 0, nullptr, 0) == REG_OK;
  }

 private:
  // A repeated part is compiled as often as it may come: a few nested ones would take all memory.
  static bool GrowsTooLarge(std::string_view text) {
    constexpr uint64_t kStatesMax = 1 << 20;
    uint64_t states = text.size();
    for (size_t at = text.find('{'); at != std::string_view::npos && states <= kStatesMax;
         at = text.find('{', at + 1)) {
      uint64_t most = 1, number = 0;
      for (size_t i = at + 1; i < text.size() && text[i] != '}'; ++i) {
        number = text[i] >= '0' && text[i] <= '9' ? std::min<uint64_t>(10 * number + (text[i] - '0'), kStatesMax) : 0;
        most = std::max(most, number);
      }
      states *= most;
    }
    return states > kStatesMax;
  }
  struct Free {
    void operator()(regex_t* regex) const {
      tre_regfree(regex);
      delete regex;
    }
  };

  Kind kind_;
  std::string_view text_;
  bool any_case_ = false;
  std::unique_ptr<regex_t, Free> regex_;
};

struct Search {
  std::vector<Predicate> predicates;
  bool all = false;  // AND; otherwise one is enough
  bool with_values = false, any_case = false;
  uint64_t limit = std::numeric_limits<uint64_t>::max();

  bool Fits(std::string_view value) const {
    const auto fits = [value](const Predicate& predicate) { return predicate.Fits(value); };
    return all ? std::ranges::all_of(predicates, fits) : std::ranges::any_of(predicates, fits);
  }
};

// Replies and returns false on an error.
bool ReadSearch(CommandContext& ctx, Search& search) {
  using Kind = Predicate::Kind;
  constexpr std::pair<std::string_view, Kind> kKinds[] = {
      {"EXACT", Kind::kExact}, {"MATCH", Kind::kMatch}, {"GLOB", Kind::kGlob}, {"RE", Kind::kRegex}};
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  for (size_t i = 4; i < ctx.argv.size(); ++i) {
    const std::string_view word = ctx.argv[i];
    const bool more = i + 1 < ctx.argv.size();
    const auto* kind = std::ranges::find_if(kKinds, [&](const auto& k) { return EqualsIgnoreCase(word, k.first); });
    if (kind != std::end(kKinds) && more) {
      search.predicates.emplace_back(kind->second, ctx.argv[++i]);
    } else if (EqualsIgnoreCase(word, "AND") || EqualsIgnoreCase(word, "OR")) {
      search.all = EqualsIgnoreCase(word, "AND");
    } else if (EqualsIgnoreCase(word, "LIMIT") && more) {
      if (!ReadLimit(ctx, ctx.argv[++i], search.limit)) return false;
    } else if (EqualsIgnoreCase(word, "WITHVALUES")) {
      search.with_values = true;
    } else if (EqualsIgnoreCase(word, "NOCASE")) {
      search.any_case = true;
    } else {
      return refuse(kSyntaxError);
    }
  }
  if (search.predicates.empty()) return refuse(kSyntaxError);
  for (Predicate& predicate : search.predicates)
    if (const std::string why = predicate.Prepare(search.any_case); !why.empty()) return refuse(why);
  return true;
}

void ArGrep(CommandContext& ctx) {
  const std::string_view from_argument = ctx.argv[2], to_argument = ctx.argv[3];
  // "-" and "+" are the ends of the array.
  const auto read_end = [&](std::string_view word, uint64_t& index) {
    if (word != "-" && word != "+") return ReadIndex(ctx, word, index);
    index = word == "-" ? 0 : Array::kIndexMax;
    return true;
  };
  uint64_t from, to;
  Search search;
  if (!read_end(from_argument, from) || !read_end(to_argument, to) || !ReadSearch(ctx, search)) return;
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  if (!entry) return ctx.reply.Array(0);
  const uint64_t work = WorkOfIndexes(*ValueOf<Array>(entry), from, to);
  uint64_t probes_left = search.limit < entry.object()->size() ? ElementsToProbe(ctx) / kHeavyWork : 0;
  const auto begin = ctx.reply.Defer();
  int64_t told = 0;
  for (Array::Reader at(*ValueOf<Array>(entry), from, to);
       static_cast<uint64_t>(told) < search.limit && !ctx.ReplyIsLost(told) && at.Next();) {
    if (probes_left-- == 0 && OffloadedAfterProbe(ctx, begin, work)) return;
    store::IntScratch scratch;
    if (!search.Fits(at.value().Text(scratch))) continue;
    search.with_values ? ReplyElement(ctx, at) : ReplyIndex(ctx, at.index());
    ++told;
  }
  ctx.reply.EndArray(begin, told);
}

// ---- AROP

enum class Operation : uint8_t { kSum, kMin, kMax, kAnd, kOr, kXor, kMatch, kUsed };

constexpr std::pair<std::string_view, Operation> kOperations[] = {
    {"SUM", Operation::kSum}, {"MIN", Operation::kMin}, {"MAX", Operation::kMax},     {"AND", Operation::kAnd},
    {"OR", Operation::kOr},   {"XOR", Operation::kXor}, {"MATCH", Operation::kMatch}, {"USED", Operation::kUsed}};

std::optional<long double> NumberOf(const store::Unpacked& value) {
  if (value.is_integer()) return value.integer;
  return protocol::ParseLongDouble(value.text);
}

// What bits are taken of: numbers lose their fraction, and those out of range count for nothing.
std::optional<int64_t> IntegerOf(const store::Unpacked& value) {
  if (value.is_integer()) return value.integer;
  const auto number = protocol::ParseLongDouble(value.text);
  constexpr long double kLimit = 9223372036854775808.0L;
  if (!number || !(*number >= -kLimit && *number < kLimit)) return std::nullopt;
  return static_cast<int64_t>(*number);
}

void ReplyNumber(CommandContext& ctx, std::optional<long double> number) {
  if (!number) return ctx.reply.Null();
  ctx.reply.Bulk(fmt::format("{:.17g}", *number));
}

// Folds what `read` makes of the values, where it makes something.
template <typename Number>
std::optional<Number> Fold(Array::Reader at, std::optional<Number> (*read)(const store::Unpacked&),
                           Number (*join)(Number, Number)) {
  std::optional<Number> result;
  while (at.Next())
    if (const auto number = read(at.value())) result = result ? join(*result, *number) : *number;
  return result;
}

uint64_t CountEqual(Array::Reader at, std::string_view wanted) {
  uint64_t count = 0;
  while (at.Next()) {
    store::IntScratch scratch;
    count += at.value().Text(scratch) == wanted;
  }
  return count;
}

uint64_t CountValues(Array::Reader at) {
  uint64_t count = 0;
  while (at.Next()) ++count;
  return count;
}

void ArOp(CommandContext& ctx) {
  uint64_t from, to;
  if (!ReadIndex(ctx, ctx.argv[2], from) || !ReadIndex(ctx, ctx.argv[3], to)) return;
  const auto* operation =
      std::ranges::find_if(kOperations, [&](const auto& row) { return EqualsIgnoreCase(ctx.argv[4], row.first); });
  if (operation == std::end(kOperations)) return ctx.reply.Error("ERR unknown operation");
  if (operation->second == Operation::kMatch) {
    if (ctx.argv.size() != 6) return ctx.reply.Error("ERR MATCH requires a value argument");
  } else if (ctx.argv.size() != 5) {
    return RefuseArity(ctx);
  }
  const EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType(ctx, entry, store::Type::kArray)) return;
  if (entry && Offloaded(ctx, WorkOfIndexes(*ValueOf<Array>(entry), from, to))) return;
  const Array nothing;
  const Array::Reader at(entry ? *ValueOf<Array>(entry) : nothing, from, to);
  const auto reply_number = [&](long double (*join)(long double, long double)) {
    ReplyNumber(ctx, Fold<long double>(at, NumberOf, join));
  };
  const auto reply_bits = [&](int64_t (*join)(int64_t, int64_t)) {
    const std::optional<int64_t> bits = Fold<int64_t>(at, IntegerOf, join);
    bits ? ctx.reply.Integer(*bits) : ctx.reply.Null();
  };
  switch (operation->second) {
    case Operation::kSum:
      return reply_number([](long double a, long double b) { return a + b; });
    case Operation::kMin:
      return reply_number([](long double a, long double b) { return std::min(a, b); });
    case Operation::kMax:
      return reply_number([](long double a, long double b) { return std::max(a, b); });
    case Operation::kAnd:
      return reply_bits([](int64_t a, int64_t b) { return a & b; });
    case Operation::kOr:
      return reply_bits([](int64_t a, int64_t b) { return a | b; });
    case Operation::kXor:
      return reply_bits([](int64_t a, int64_t b) { return a ^ b; });
    case Operation::kMatch:
      return ctx.reply.Integer(static_cast<int64_t>(CountEqual(at, ctx.argv[5])));
    case Operation::kUsed:
      return ctx.reply.Integer(static_cast<int64_t>(CountValues(at)));
  }
}

// ---- rows

constexpr ArgSpec kExactParts[] = {{.name = "exact", .type = ArgType::kPureToken, .token = "EXACT"},
                                   {.name = "string"}};
constexpr ArgSpec kMatchParts[] = {{.name = "match", .type = ArgType::kPureToken, .token = "MATCH"},
                                   {.name = "string"}};
constexpr ArgSpec kGlobParts[] = {{.name = "glob", .type = ArgType::kPureToken, .token = "GLOB"}, {.name = "pattern"}};
constexpr ArgSpec kRegexParts[] = {{.name = "re", .type = ArgType::kPureToken, .token = "RE"}, {.name = "pattern"}};
constexpr ArgSpec kPredicates[] = {{.name = "exact", .type = ArgType::kBlock, .children = kExactParts},
                                   {.name = "match", .type = ArgType::kBlock, .children = kMatchParts},
                                   {.name = "glob", .type = ArgType::kBlock, .children = kGlobParts},
                                   {.name = "re", .type = ArgType::kBlock, .children = kRegexParts}};
constexpr ArgSpec kSearchOptions[] = {{.name = "and", .type = ArgType::kPureToken, .token = "AND"},
                                      {.name = "or", .type = ArgType::kPureToken, .token = "OR"},
                                      {.name = "limit", .type = ArgType::kInteger, .token = "LIMIT"},
                                      {.name = "withvalues", .type = ArgType::kPureToken, .token = "WITHVALUES"},
                                      {.name = "nocase", .type = ArgType::kPureToken, .token = "NOCASE"}};
constexpr ArgSpec kGrepArgs[] = {
    {.name = "key", .type = ArgType::kKey, .key_spec = 0},
    {.name = "start"},
    {.name = "end"},
    {.name = "predicate", .type = ArgType::kOneOf, .flags = kMultiple, .children = kPredicates},
    {.name = "options", .type = ArgType::kOneOf, .flags = kOptional | kMultiple, .children = kSearchOptions}};

constexpr ArgSpec kEqualParts[] = {{.name = "match", .type = ArgType::kPureToken, .token = "MATCH"}, {.name = "value"}};
constexpr ArgSpec kOperationArgs[] = {{.name = "sum", .type = ArgType::kPureToken, .token = "SUM"},
                                      {.name = "min", .type = ArgType::kPureToken, .token = "MIN"},
                                      {.name = "max", .type = ArgType::kPureToken, .token = "MAX"},
                                      {.name = "and", .type = ArgType::kPureToken, .token = "AND"},
                                      {.name = "or", .type = ArgType::kPureToken, .token = "OR"},
                                      {.name = "xor", .type = ArgType::kPureToken, .token = "XOR"},
                                      {.name = "match", .type = ArgType::kBlock, .children = kEqualParts},
                                      {.name = "used", .type = ArgType::kPureToken, .token = "USED"}};
constexpr ArgSpec kOpArgs[] = {kArrayRange[0],
                               kArrayRange[1],
                               kArrayRange[2],
                               {.name = "operation", .type = ArgType::kOneOf, .children = kOperationArgs}};

constexpr CommandRow kArraySearchTable[] = {
    ArrayCommand("argrep", -6, kReadOnly, ArGrep, kReadsKey, kGrepArgs,
                 "O(N*C) for N values in the range, where C is the cost of matching one.",
                 "Finds the values of an array that match strings, patterns or regular expressions."),
    ArrayCommand("arop", -5, kReadOnly, ArOp, kReadsKey, kOpArgs, "O(N) for N values in the range.",
                 "Aggregates a range of an array, for example as a sum, a count or a minimum."),
};

}  // namespace

std::span<const CommandRow> ArraySearchCommands() { return kArraySearchTable; }

}  // namespace tessera
