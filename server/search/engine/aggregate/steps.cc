#include "server/search/engine/aggregate/steps.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "protocol/ascii.h"
#include "server/search/engine/counted.h"

namespace tessera::search::aggregate {
namespace {

using protocol::ArgReader;

// Names are resolved by linear search, and a row passes through the steps by recursion.
constexpr size_t kClauseWordsMax = 4096, kStepsMax = 256;

std::string_view WithoutAtSign(std::string_view name) { return name.substr(name.starts_with('@') ? 1 : 0); }

std::vector<std::string_view> TakeCounted(ArgReader& args, std::string_view clause) {
  return ReadCounted<std::string_view>(args, clause, kClauseWordsMax);
}

void ParseLoad(ArgReader& args, Steps& steps) {
  if (steps.Has(Step::Kind::kGroup)) return args.Fail("LOAD cannot be applied after projectors or reducers");
  if (args.Check("*")) {
    steps.load_all = true;
    return;
  }
  const std::vector<std::string_view> words = TakeCounted(args, "LOAD");
  for (ArgReader fields(words, 0); fields.HasNext();) {
    const std::string source(WithoutAtSign(fields.Next()));
    const bool renamed = fields.Check("AS");
    if (renamed && !fields.HasNext()) return args.Fail("LOAD path AS name - must be accompanied with NAME");
    steps.loads.push_back({source, renamed ? std::string(fields.Next()) : source});
  }
  if (steps.loads.size() > kClauseWordsMax) args.Fail("LOAD names too many fields");
}

std::string GeneratedAlias(const Step::Reduction& reduction) {
  std::string alias = "__generated_alias" + reduction.function;
  for (size_t i = 0; i < reduction.arguments.size(); ++i) {
    if (i > 0) alias += ',';
    alias += WithoutAtSign(reduction.arguments[i]);
  }
  return protocol::LowerAscii(alias);
}

std::string MissingAtSignError(const std::string& name) {
  return "Bad arguments for GROUPBY: Unknown property `" + name + "`. Did you mean `@" + name + "`?";
}

void ParseGroup(ArgReader& args, Step& step) {
  step.kind = Step::Kind::kGroup;
  for (const std::string_view word : TakeCounted(args, "GROUPBY")) {
    const std::string name(WithoutAtSign(word));
    if (!word.starts_with('@')) args.Fail(MissingAtSignError(name));
    step.properties.push_back({name});
  }
  while (args.Check("REDUCE")) {
    Step::Reduction& reduction = step.reductions.emplace_back();
    reduction.function = args.Next();
    for (const std::string_view word : TakeCounted(args, reduction.function)) reduction.arguments.emplace_back(word);
    reduction.alias = args.Check("AS") ? std::string(args.Next()) : GeneratedAlias(reduction);
    if (step.reductions.size() > kStepsMax) args.Fail("GROUPBY has too many reducers");
  }
}

void ParseSort(ArgReader& args, Step& step) {
  step.kind = Step::Kind::kSort;
  step.properties = ReadSortOrder(args);
  if (args.Check("MAX")) step.count = ReadCount(args, "MAX");
}

// The MAX of a SORTBY replaces the count of the LIMIT before it, unless that LIMIT requests only the total.
void MoveMaxToLimit(Step& sort, Step& limit) {
  const std::optional<uint64_t> max = std::exchange(sort.count, std::nullopt);
  if (max && limit.count != 0) limit.count = *max == 0 ? kSortedRowsByDefault : *max;
}

}  // namespace

std::vector<Step::Property> ReadSortOrder(ArgReader& args) {
  std::vector<Step::Property> order;
  for (const std::string_view word : TakeCounted(args, "SORTBY")) {
    const bool descending = protocol::EqualsIgnoreCase(word, "DESC");
    if (!descending && !protocol::EqualsIgnoreCase(word, "ASC"))
      order.push_back({std::string(WithoutAtSign(word))});
    else if (order.empty())
      args.Fail("Bad arguments for SORTBY: ASC or DESC needs a property");
    else
      order.back().descending = descending;
  }
  return order;
}

bool Steps::Has(Step::Kind kind) const {
  return std::any_of(list.begin(), list.end(), [kind](const Step& step) { return step.kind == kind; });
}

uint64_t Steps::RowsNeeded() const {
  uint64_t needed = UINT64_MAX;
  for (const Step& step : list) {
    if (step.kind == Step::Kind::kApply) continue;
    if (step.kind != Step::Kind::kLimit) return UINT64_MAX;
    if (needed == UINT64_MAX) needed = step.offset + step.count.value_or(0);
  }
  return needed;
}

bool Steps::ParseNext(ArgReader& args) {
  if (args.Check("LOAD")) {
    ParseLoad(args, *this);
    return true;
  }
  Step step;
  if (args.Check("APPLY")) {
    step.expression = args.Next();
    step.alias = args.Check("AS") ? std::string(args.Next()) : step.expression;
  } else if (args.Check("FILTER")) {
    step.kind = Step::Kind::kFilter;
    step.expression = args.Next();
  } else if (args.Check("GROUPBY")) {
    ParseGroup(args, step);
  } else if (args.Check("SORTBY")) {
    ParseSort(args, step);
  } else if (args.Check("LIMIT")) {
    constexpr std::string_view kBadLimit = "LIMIT needs two numeric arguments";
    step.kind = Step::Kind::kLimit;
    step.offset = static_cast<uint64_t>(args.NextIntBetween(0, INT64_MAX, kBadLimit));
    step.count = static_cast<uint64_t>(args.NextIntBetween(0, INT64_MAX, kBadLimit));
    if (!list.empty() && list.back().kind == Step::Kind::kSort) list.back().count.reset();  // it replaces MAX
  } else {
    return false;
  }
  // As in Redis, LIMIT and SORTBY next to each other mean the same in both orders.
  const bool after_limit = step.kind == Step::Kind::kSort && !list.empty() && list.back().kind == Step::Kind::kLimit;
  if (after_limit) MoveMaxToLimit(step, list.back());
  if (step.kind == Step::Kind::kSort && step.count == 0) step.count.reset();  // MAX 0 means the default
  list.insert(list.end() - (after_limit ? 1 : 0), std::move(step));
  if (list.size() > kStepsMax) args.Fail("The aggregation has too many steps");
  return true;
}

}  // namespace tessera::search::aggregate
