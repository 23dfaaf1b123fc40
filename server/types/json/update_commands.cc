#include <algorithm>

#include "server/types/handlers.h"
#include "server/types/item_steps.h"
#include "server/types/json/arithmetic.h"
#include "server/types/json/commands.h"
#include "server/types/json/missing_paths.h"
#include "server/types/json/request.h"

namespace tessera::json {
namespace {

struct Update {
  std::string_view path;
  bool (*applies)(View value);
  Growth growth;
  bool may_fail = false;
  bool uses_library = false;  // so the result may differ on another node
  std::string_view initial;   // the value that a missing path starts with, if the command may create one
};

struct Outcome {
  Document result;  // what the reply says about this match, or empty for null
  bool changed = true;
  std::string_view error;  // the value must be unchanged then
};

struct Results {
  bool legacy = false;
  std::vector<Document> of_matches;
  std::optional<size_t> last_applied;
};

// Passes each match that the update applies to to `change`. After an error, the document is as it was.
template <typename Change>
std::optional<Results> Run(CommandContext& ctx, const Update& update, const Change& change) {
  const auto refuse = [&](std::string_view error) {
    ctx.reply.Error(error);
    return std::nullopt;
  };
  std::optional<Document> document = OpenKey(ctx, ctx.FindForWrite(ctx.argv[1]));
  const SharedPath path = document ? ReadPath(ctx, update.path) : nullptr;
  if (!path) return std::nullopt;
  if (document->empty()) return refuse(kMissingKey);
  Document before;
  std::optional<MissingPaths> missing = MissingPaths();
  if (!update.initial.empty() && CreatesPaths(ctx))
    missing = FindMissingPaths(ctx, *path, document->view(), update.growth);
  if (!missing) return std::nullopt;
  if (!missing->empty()) {
    before = *document;
    document->Edit(missing->starts, Document::Overlaps::kChange,
                   [&](Document& start, size_t /*index*/) { start.AddPath(missing->labels, View(update.initial)); });
  }
  Matches matches(ctx);
  if (!FindMatches(ctx, *path, document->view(), matches)) return std::nullopt;

  Results results{path->legacy(), std::vector<Document>(matches.values.size())};
  Locations locations;
  std::vector<size_t> match_of;
  for (size_t i = 0; i < matches.values.size(); ++i) {
    if (!update.applies(matches.values[i])) continue;
    locations.Add(matches.locations[i]);
    match_of.push_back(i);
  }
  if (match_of.empty()) return results;
  results.last_applied = match_of.back();
  if (!CheckGrowth(ctx, document->view(), locations, update.growth)) return std::nullopt;

  std::string_view error;
  bool changed = false;
  ItemSteps steps(ctx);
  const auto change_match = [&](Document& value, size_t index) {
    steps.Count();
    if (!error.empty()) return;
    Outcome outcome = change(value);
    error = outcome.error;
    changed = changed || outcome.changed;
    results.of_matches[match_of[index]] = std::move(outcome.result);
  };
  const auto change_document = [&] {
    if (before.empty() && update.may_fail && match_of.size() > 1) before = *document;
    document->Edit(locations, Document::Overlaps::kChange, std::cref(change_match));
    if (!error.empty() && !before.empty()) *document = std::move(before);
    return changed && error.empty();
  };
  ChangeKey(ctx, ctx.argv[1], *document, std::cref(change_document));
  if (!error.empty()) return refuse(error);
  if (changed && (update.uses_library || path->has_patterns() || !missing->empty()))
    PropagateResult(ctx, ctx.argv[1], *document, update.path, missing->steps_max);
  return results;
}

// An array with one element for each match. A legacy path gets only the last result.
template <typename ReplyOne>
void ReplyForMatches(CommandContext& ctx, const std::optional<Results>& results, std::string_view legacy_error,
                     const ReplyOne& reply_one) {
  if (!results) return;
  const auto reply = [&](const Document& result) { result.empty() ? ctx.reply.Null() : reply_one(result.view()); };
  if (results->legacy)
    return results->last_applied ? reply(results->of_matches[*results->last_applied]) : ctx.reply.Error(legacy_error);
  ctx.reply.Array(static_cast<int64_t>(results->of_matches.size()));
  for (const Document& result : results->of_matches) reply(result);
}

void ReplyWithNumbers(CommandContext& ctx, const std::optional<Results>& results, std::string_view legacy_error) {
  ReplyForMatches(ctx, results, legacy_error, [&](View number) { ReplyExpanded(ctx.reply, number, Expansion::kNone); });
}

bool IsArray(View value) { return value.is_array(); }

Outcome SizeOf(const Document& array) { return {Document::OfInteger(array.view().size())}; }

void ChangeNumbers(CommandContext& ctx, Operation operation) {
  constexpr std::string_view kNoNumber = "ERR Path does not exist or does not contains a number";
  const std::optional<Input> input = ReadJson(ctx, ctx.argv[3], "ERR ");
  if (!input) return;
  const View operand = input->value.view();
  const Update update = {.path = ctx.argv[2],
                         .applies = [](View value) { return value.is_number(); },
                         .may_fail = true,
                         .uses_library = operation == Operation::kPower,
                         .initial = operation == Operation::kAdd ? "0" : ""};
  std::optional<Results> results = Run(ctx, update, [&](Document& number) -> Outcome {
    if (!operand.is_number()) return {.error = "bad input number"};
    Document result = Calculate(operation, number.view(), operand);
    // Valkey goes on with a double where Redis refuses the command.
    if (result.empty() && IsReplay(ctx.session)) result = CalculateDouble(operation, number.view(), operand);
    if (!result.empty()) return {number = result};
    const bool integers = number.view().kind() == Kind::kInteger && operand.kind() == Kind::kInteger;
    return {.error = integers ? "ERR numeric overflow" : "ERR result is not a number"};
  });
  if (!results) return;
  if (ctx.reply.version() == 3) {
    results->legacy = false;
    return ReplyWithNumbers(ctx, results, kNoNumber);
  }
  if (results->legacy)
    return ReplyForMatches(ctx, results, kNoNumber, [&](View number) { ctx.reply.Bulk(number.slot()); });
  std::string text = "[";
  for (const Document& result : results->of_matches)
    text.append(text.size() > 1 ? "," : "").append(result.empty() ? "null" : result.view().slot());
  ctx.reply.Bulk(text += ']');
}

// Without an index, the values are appended.
void AddElements(CommandContext& ctx, std::optional<int64_t> index, Argv texts) {
  std::vector<Document> values;
  Update update = {.path = ctx.argv[2],
                   .applies = IsArray,
                   .may_fail = index.has_value(),
                   .initial = index.value_or(0) == 0 ? "[]" : ""};
  for (const std::string_view text : texts) {
    std::optional<Input> input = ReadJson(ctx, text);
    if (!input) return;
    update.growth.depth = std::max(update.growth.depth, input->depth + 1);
    update.growth.text_bytes += input->value.view().text_bytes() + 1;
    values.push_back(std::move(input->value));
  }
  const auto add = [&](Document& array) -> Outcome {
    if (index) {
      const auto size = static_cast<int64_t>(array.view().size());
      if (*index < -size || *index > size) return {.error = "ERR index out of bounds"};
      array.Insert(static_cast<size_t>(*index < 0 ? *index + size : *index), values);
    } else {
      array.Append(values);
    }
    return SizeOf(array);
  };
  ReplyWithNumbers(ctx, Run(ctx, update, add), kNotAnArray);
}

// Of an array that is not empty. A negative index counts from the end.
int64_t NearestIndex(int64_t index, int64_t size) {
  return std::clamp<int64_t>(index < 0 ? index + size : index, 0, size - 1);
}

}  // namespace

void IncrementBy(CommandContext& ctx) { ChangeNumbers(ctx, Operation::kAdd); }

void MultiplyBy(CommandContext& ctx) { ChangeNumbers(ctx, Operation::kMultiply); }

void RaiseTo(CommandContext& ctx) { ChangeNumbers(ctx, Operation::kPower); }

void Toggle(CommandContext& ctx) {
  const Update update = {.path = ctx.argv[2], .applies = [](View value) { return value.kind() == Kind::kBool; }};
  const std::optional<Results> results = Run(ctx, update, [](Document& flag) -> Outcome {
    return {flag = Document(View(flag.view().AsBool() ? "false" : "true"))};
  });
  ReplyForMatches(ctx, results, "ERR Path does not exist or not a bool", [&](View flag) {
    results->legacy ? ctx.reply.Bulk(flag.slot()) : ctx.reply.Integer(flag.AsBool() ? 1 : 0);
  });
}

void StringAppend(CommandContext& ctx) {
  if (ctx.argv.size() > 4) return RefuseArity(ctx);
  const std::optional<Input> input = ReadJson(ctx, ctx.argv.back(), "ERR ");
  if (!input) return;
  const View suffix = input->value.view();
  const Update update = {.path = ctx.argv.size() == 4 ? ctx.argv[2] : ".",
                         .applies = [](View value) { return value.kind() == Kind::kString; },
                         .growth = {.text_bytes = suffix.text_bytes()},
                         .initial = R"("")"};
  const auto append = [&](Document& string) -> Outcome {
    if (suffix.kind() != Kind::kString) return {.error = kExpectedString};
    string.AppendString(suffix);
    return {Document::OfInteger(string.view().string_bytes())};
  };
  ReplyWithNumbers(ctx, Run(ctx, update, append), "ERR Path does not exist or not a string");
}

void ArrayAppend(CommandContext& ctx) { AddElements(ctx, std::nullopt, ctx.argv.subspan(3)); }

void ArrayInsert(CommandContext& ctx) {
  const std::optional<int64_t> index = protocol::ParseInt64(ctx.argv[3]);
  index ? AddElements(ctx, index, ctx.argv.subspan(4)) : ctx.reply.Error(kBadInteger);
}

void ArrayPop(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 2);
  std::optional<Expansion> expansion = Expansion::kNone;
  if (args.Check("FORMAT", 1) && !(expansion = ReadExpansion(ctx, args.Next(), "STRINGS"))) return;
  const bool expands = expansion != Expansion::kNone;
  const std::string_view path = args.HasNext() ? args.Next() : expands ? "$" : ".";
  // As in Redis, an index that is no integer stands for the last element.
  const int64_t index = args.HasNext() ? protocol::ParseInt64(args.Next()).value_or(-1) : -1;
  if (args.HasNext()) return RefuseArity(ctx);
  if (expands && !path.starts_with('$')) return ctx.reply.Error("Legacy paths are supported only with FORMAT STRINGS");
  const auto pop = [&](Document& array) -> Outcome {
    const auto size = static_cast<int64_t>(array.view().size());
    if (size == 0) return {.changed = false};
    const auto at = static_cast<size_t>(NearestIndex(index, size));
    Outcome outcome = {Document(array.view().At(at)->value)};
    array.Erase(at, 1);
    return outcome;
  };
  ReplyForMatches(ctx, Run(ctx, {.path = path, .applies = IsArray}, pop), kNotAnArray, [&](View element) {
    expands ? ReplyExpanded(ctx.reply, element, *expansion) : ctx.reply.Bulk(element.Text());
  });
}

void ArrayTrim(CommandContext& ctx) {
  const std::optional<int64_t> start = protocol::ParseInt64(ctx.argv[3]), stop = protocol::ParseInt64(ctx.argv[4]);
  if (!start || !stop) return ctx.reply.Error(kBadInteger);
  const auto trim = [&](Document& array) -> Outcome {
    const auto size = static_cast<int64_t>(array.view().size());
    if (size == 0) return {Document::OfInteger(0), false};
    // In Valkey, a negative index does not count from the end.
    const bool as_valkey = FollowsValkey(ctx);
    const int64_t end = as_valkey && *stop < 0 ? 0 : NearestIndex(*stop, size) + 1;
    const int64_t first = as_valkey && *start < 0 ? 0 : NearestIndex(*start, size);
    const int64_t begin = *start >= size ? end : std::min(first, end);
    array.Erase(static_cast<size_t>(end), static_cast<size_t>(size - end));
    array.Erase(0, static_cast<size_t>(begin));
    return SizeOf(array);
  };
  ReplyWithNumbers(ctx, Run(ctx, {.path = ctx.argv[2], .applies = IsArray}, trim), kNotAnArray);
}

}  // namespace tessera::json
