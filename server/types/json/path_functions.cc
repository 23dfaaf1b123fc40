#include "server/types/json/path_functions.h"

#include <re2/re2.h>

#include <algorithm>
#include <cmath>
#include <numeric>
#include <vector>

#include "server/types/json/arithmetic.h"

namespace tessera::json {

namespace {

// RE2 accepts (?<name>...) only since 2023, and (?P<name>...) in every version.
std::string WithPortableGroupNames(std::string_view pattern) {
  std::string portable;
  bool escaped = false, in_class = false;
  size_t group = std::string_view::npos;  // where the last group began
  for (size_t i = 0; i < pattern.size(); ++i) {
    const char byte = pattern[i];
    if (byte == '<' && i >= 2 && group == i - 2 && pattern[i - 1] == '?') portable += 'P';
    portable += byte;
    if (!escaped && (byte == '[' || byte == ']')) in_class = byte == '[';
    if (!escaped && !in_class && byte == '(') group = i;
    escaped = !escaped && byte == '\\';
  }
  return portable;
}

}  // namespace

struct Work::Patterns {
  std::map<std::string, re2::RE2> compiled;
};

Work::Work(uint64_t budget) : budget_(budget) {}
Work::~Work() = default;

bool Work::Matches(std::string_view text, const std::string& pattern, bool whole) {
  constexpr size_t kPatternsMax = 16;
  constexpr int64_t kPatternMemoryBytes = 2 << 20;
  if (patterns_ == nullptr) patterns_ = std::make_unique<Patterns>();
  auto found = patterns_->compiled.find(pattern);
  if (found == patterns_->compiled.end()) {
    if (!Spend(100 + 20 * pattern.size())) return false;
    if (patterns_->compiled.size() == kPatternsMax) patterns_->compiled.clear();
    re2::RE2::Options options;
    options.set_log_errors(false);
    options.set_max_mem(kPatternMemoryBytes);
    found = patterns_->compiled.try_emplace(pattern, WithPortableGroupNames(pattern), options).first;
    const bool too_large = found->second.error_code() == re2::RE2::ErrorPatternTooLarge;
    Spend(too_large ? budget_ : 10 * static_cast<uint64_t>(std::max(0, found->second.ProgramSize())));
  }
  const re2::RE2& expression = found->second;
  // At worst, matching takes one step for each byte and instruction.
  return expression.ok() && Spend(text.size() * static_cast<uint64_t>(expression.ProgramSize()) / 256) &&
         expression.Match({text.data(), text.size()}, 0, text.size(),
                          whole ? re2::RE2::ANCHOR_BOTH : re2::RE2::UNANCHORED, nullptr, 0);
}

namespace {

bool AreStrings(Arguments values) {
  return std::ranges::all_of(values, [](View value) { return value.kind() == Kind::kString; });
}

bool IsEqual(Arguments values, Work& /*work*/) { return Equal(values[0], values[1], Numbers::kByValue); }

template <bool kLess, bool kOrEqual>
bool IsOrdered(Arguments values, Work& work) {
  const std::partial_ordering order = Compare(values[0], values[1]);
  return (kLess ? std::is_lt(order) : std::is_gt(order)) || (kOrEqual && IsEqual(values, work));
}

template <bool (*kTest)(Arguments, Work&)>
bool Negated(Arguments values, Work& work) {
  return !kTest(values, work);
}

bool MatchesPattern(Arguments values, Work& work) {
  return AreStrings(values) && work.Matches(values[0].AsString(), values[1].AsString(), false);
}

// In the patterns of RFC 9485, a dot does not match a carriage return either.
template <bool kWhole>
bool MatchesStandardPattern(Arguments values, Work& work) {
  if (!AreStrings(values)) return false;
  std::string pattern;
  bool escaped = false, in_class = false;
  for (const char byte : values[1].AsString()) {
    pattern += byte == '.' && !escaped && !in_class ? std::string_view("[^\\n\\r]") : std::string_view(&byte, 1);
    if (!escaped && (byte == '[' || byte == ']')) in_class = byte == '[';
    escaped = !escaped && byte == '\\';
  }
  return work.Matches(values[0].AsString(), pattern, kWhole);
}

bool IsIn(Arguments values, Work& work) {
  if (!values[1].is_array()) return false;
  for (const Member& member : values[1].members()) {
    if (!work.Spend(1 + member.value.text_bytes() / 16)) break;
    if (Equal(member.value, values[0], Numbers::kByValue)) return true;
  }
  return false;
}

// Of two arrays: whether the first has an element that is, or is not, in the second.
template <bool kIn, bool kExpected>
bool HasElement(Arguments values, Work& work) {
  if (!values[0].is_array() || !values[1].is_array()) return false;
  for (const Member& member : values[0].members()) {
    const View pair[] = {member.value, values[1]};
    if (!work.Spend(1) || IsIn(pair, work) == kIn) return kExpected;
  }
  return !kExpected;
}

std::optional<size_t> LengthOf(View value) {
  if (value.has_members()) return value.size();
  if (value.kind() != Kind::kString) return std::nullopt;
  return std::ranges::count_if(value.AsString(), [](char byte) { return (byte & 0xc0) != 0x80; });
}

bool HasSize(Arguments values, Work& /*work*/) {
  const std::optional<size_t> length = LengthOf(values[0]);
  return length && values[1].is_number() && static_cast<double>(*length) == std::trunc(values[1].AsDouble());
}

bool IsEmpty(Arguments values, Work& /*work*/) {
  const std::optional<size_t> length = LengthOf(values[0]);
  return length && values[1].kind() == Kind::kBool && (*length == 0) == values[1].AsBool();
}

template <Operation kOperation>
Document Apply(Arguments values) {
  return values[0].is_number() && values[1].is_number() ? Calculate(kOperation, values[0], values[1]) : Document();
}

Document Length(Arguments values) {
  const std::optional<size_t> length = LengthOf(values[0]);
  return length ? Document::OfInteger(*length) : Document();
}

Document Concatenate(Arguments values) {
  if (values.empty() || !AreStrings(values)) return {};
  Document result(values[0]);
  for (const View value : values.subspan(1)) result.AppendString(value);
  return result;
}

Document Absolute(Arguments values) {
  if (!values[0].is_number()) return {};
  return Calculate(Operation::kMultiply, values[0], View(values[0].slot()[0] == '-' ? "-1" : "1"));
}

template <bool kUp>
Document Rounded(Arguments values) {
  if (values[0].kind() != Kind::kDouble) return values[0].is_number() ? Document(values[0]) : Document();
  return Document::OfDouble(kUp ? std::ceil(values[0].AsDouble()) : std::floor(values[0].AsDouble()));
}

Document ElementAt(View array, double index) {
  if (!array.is_array()) return {};
  const auto size = static_cast<double>(array.size());
  index = std::trunc(index) + (index <= -1 ? size : 0);
  return index >= 0 && index < size ? Document(array.At(static_cast<size_t>(index))->value) : Document();
}

Document NamesOf(Arguments values) {
  std::vector<Document> names;
  for (const View value : values)
    if (value.is_object())
      for (const Member& member : value.members())
        names.push_back(Document::OfQuoted(member.label.substr(0, member.label.size() - 1)));
  Document list = Document::OfValues({});
  list.Append(names);
  return list;
}

// The first operand is one array, or else its values are the list. Each other operand becomes one element.
Document Appended(Arguments lists) {
  if (lists.size() < 2) return {};
  const auto one_or_all = [](View list) { return list.size() == 1 ? list.At(0)->value : list; };
  Document result(one_or_all(lists[0]).is_array() ? one_or_all(lists[0]) : lists[0]);
  for (const View list : lists.subspan(1)) {
    if (list.size() == 0) return {};
    const Document element(one_or_all(list));
    result.Append({&element, 1});
  }
  return result;
}

using Samples = const std::vector<double>&;

double SumOf(Samples numbers) { return std::accumulate(numbers.begin(), numbers.end(), 0.0); }
double MeanOf(Samples numbers) { return SumOf(numbers) / static_cast<double>(numbers.size()); }
double LeastOf(Samples numbers) { return std::ranges::min(numbers); }
double GreatestOf(Samples numbers) { return std::ranges::max(numbers); }
double DeviationOf(Samples numbers) {
  const double mean = MeanOf(numbers);
  double squares = 0;
  for (const double number : numbers) squares += (number - mean) * (number - mean);
  return std::sqrt(squares / static_cast<double>(numbers.size()));
}

template <double (*kReduce)(Samples)>
Document Aggregate(Arguments values) {
  if (!values[0].is_array()) return {};
  std::vector<double> numbers;
  for (const Member& member : values[0].members()) {
    if (!member.value.is_number()) return {};
    numbers.push_back(member.value.AsDouble());
  }
  const double result = numbers.empty() ? NAN : kReduce(numbers);
  return std::isfinite(result) ? Document::OfDouble(result) : Document();
}

using Form = Function::Form;
using Takes = Function::Takes;

constexpr Function Comparison(std::string_view name, decltype(Function::test) test, Takes takes = Takes::kAnyPair) {
  return {name, Form::kComparison, takes, 2, test};
}

constexpr Function Computation(std::string_view name, decltype(Function::compute) compute, size_t operands = 1,
                               Form form = Form::kNamed) {
  return {name, form, Takes::kOneEach, operands, nullptr, compute};
}

constexpr Function kFunctions[] = {
    Comparison("==", IsEqual),
    Comparison("!=", Negated<IsEqual>, Takes::kAnyPairOrNone),
    Comparison("<=", IsOrdered<true, true>),
    Comparison(">=", IsOrdered<false, true>),
    Comparison("<", IsOrdered<true, false>),
    Comparison(">", IsOrdered<false, false>),
    {"=~", Form::kComparison, Takes::kAnyPair, 2, MatchesPattern, nullptr, true},
    Comparison("in", IsIn),
    Comparison("nin", Negated<IsIn>, Takes::kAnyPairOrNone),
    Comparison("subsetof", HasElement<false, false>),
    Comparison("anyof", HasElement<true, true>),
    Comparison("noneof", HasElement<true, false>),
    Comparison("sizeof", HasSize),
    Comparison("size", HasSize),
    Comparison("empty", IsEmpty),
    Computation("+", Apply<Operation::kAdd>, 2, Form::kSum),
    Computation("-", Apply<Operation::kSubtract>, 2, Form::kSum),
    Computation("*", Apply<Operation::kMultiply>, 2, Form::kProduct),
    Computation("/", Apply<Operation::kDivide>, 2, Form::kProduct),
    Computation("%", Apply<Operation::kRemainder>, 2, Form::kProduct),
    {"match", Form::kNamed, Takes::kOneEach, 2, MatchesStandardPattern<true>, nullptr, true},
    {"search", Form::kNamed, Takes::kOneEach, 2, MatchesStandardPattern<false>, nullptr, true},
    {"count", Form::kNamed, Takes::kAllValues, 1, nullptr,
     [](Arguments values) { return Document::OfInteger(values.size()); }},
    {"value", Form::kNamed, Takes::kAllValues, 1, nullptr,
     [](Arguments values) { return values.size() == 1 ? Document(values[0]) : Document(); }},
    {.name = "keys", .takes = Takes::kAllValues, .compute = NamesOf, .gives_list = true},
    {.name = "append", .takes = Takes::kListEach, .operands = 0, .compute = Appended, .gives_list = true},
    Computation("length", Length),
    Computation("concat", Concatenate, 0),
    Computation("abs", Absolute),
    Computation("ceiling", Rounded<true>),
    Computation("floor", Rounded<false>),
    Computation("first", [](Arguments values) { return ElementAt(values[0], 0); }),
    Computation("last", [](Arguments values) { return ElementAt(values[0], -1); }),
    Computation(
        "index",
        [](Arguments values) {
          return values[1].is_number() ? ElementAt(values[0], values[1].AsDouble()) : Document();
        },
        2),
    Computation("min", Aggregate<LeastOf>),
    Computation("max", Aggregate<GreatestOf>),
    Computation("sum", Aggregate<SumOf>),
    Computation("avg", Aggregate<MeanOf>),
    Computation("stddev", Aggregate<DeviationOf>),
};

}  // namespace

std::span<const Function> Functions() { return kFunctions; }

}  // namespace tessera::json
