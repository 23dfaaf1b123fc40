#include "server/types/vector_set/filter.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <cstring>

namespace tessera::vector_set {

struct Filter::Operator {
  std::string_view text;
  int precedence;
  double (*apply)(const Operand& left, const Operand& right);  // "not" gets its operand twice
};

namespace {

using Kind = Operand::Kind;
using Arg = const Operand&;

// Whatever is not a number, or a string that holds one, counts as 0.
double AsNumber(Arg value) { return value.kind == Kind::kString ? ToDouble(value.text).value_or(0) : value.number; }

bool IsTrue(Arg value) { return value.kind == Kind::kList || !value.text.empty() || value.number != 0; }

bool AreEqual(Arg a, Arg b) {
  if (a.kind == Kind::kString && b.kind == Kind::kString) return a.text == b.text;
  if (a.kind == Kind::kNull || b.kind == Kind::kNull) return a.kind == b.kind;
  return AsNumber(a) == AsNumber(b);
}

bool IsIn(Arg a, Arg b) {
  if (b.items != nullptr) return std::ranges::any_of(*b.items, [&a](Arg item) { return AreEqual(a, item); });
  // Unlike find, memmem takes linear time.
  return a.kind == Kind::kString && b.kind == Kind::kString &&
         (a.text.empty() || memmem(b.text.data(), b.text.size(), a.text.data(), a.text.size()) != nullptr);
}

constexpr size_t kFilterBytesPerStep = 8;

uint64_t StepsFor(Arg a, Arg b) {
  const uint64_t comparisons = b.items != nullptr ? b.items->size() : 1;
  return 1 + comparisons * (1 + a.text.size() / kFilterBytesPerStep) + b.text.size() / kFilterBytesPerStep;
}

constexpr int kPower = 5, kNot = 6;

// An operator comes before those that are a prefix of it.
constexpr Filter::Operator kOperators[] = {
    {"or", 0, [](Arg a, Arg b) -> double { return IsTrue(a) || IsTrue(b); }},
    {"||", 0, [](Arg a, Arg b) -> double { return IsTrue(a) || IsTrue(b); }},
    {"and", 1, [](Arg a, Arg b) -> double { return IsTrue(a) && IsTrue(b); }},
    {"&&", 1, [](Arg a, Arg b) -> double { return IsTrue(a) && IsTrue(b); }},
    {"==", 2, [](Arg a, Arg b) -> double { return AreEqual(a, b); }},
    {"!=", 2, [](Arg a, Arg b) -> double { return !AreEqual(a, b); }},
    {"<=", 2, [](Arg a, Arg b) -> double { return AsNumber(a) <= AsNumber(b); }},
    {"<", 2, [](Arg a, Arg b) -> double { return AsNumber(a) < AsNumber(b); }},
    {">=", 2, [](Arg a, Arg b) -> double { return AsNumber(a) >= AsNumber(b); }},
    {">", 2, [](Arg a, Arg b) -> double { return AsNumber(a) > AsNumber(b); }},
    {"in", 2, [](Arg a, Arg b) -> double { return IsIn(a, b); }},
    {"+", 3, [](Arg a, Arg b) { return AsNumber(a) + AsNumber(b); }},
    {"-", 3, [](Arg a, Arg b) { return AsNumber(a) - AsNumber(b); }},
    {"**", kPower, [](Arg a, Arg b) { return std::pow(AsNumber(a), AsNumber(b)); }},
    {"*", 4, [](Arg a, Arg b) { return AsNumber(a) * AsNumber(b); }},
    {"/", 4, [](Arg a, Arg b) { return AsNumber(a) / AsNumber(b); }},
    {"%", 4, [](Arg a, Arg b) { return std::fmod(AsNumber(a), AsNumber(b)); }},
    {"not", kNot, [](Arg a, Arg) -> double { return !IsTrue(a); }},
    {"!", kNot, [](Arg a, Arg) -> double { return !IsTrue(a); }},
};

const Filter::Operator* TakeOperator(std::string_view& rest) {
  for (const Filter::Operator& candidate : kOperators)
    if (TakePrefix(rest, candidate.text)) return &candidate;
  return nullptr;
}

bool BeginsWithNumber(std::string_view text) {
  if (text.starts_with('-')) text.remove_prefix(1);
  return !text.empty() && text[0] >= '0' && text[0] <= '9';
}

std::optional<Operand> TakeLiteral(std::string_view& rest) {
  SkipSpace(rest);
  if (BeginsWithNumber(rest)) {
    if (const std::optional<double> number = TakeNumber(rest)) return Operand{.number = *number};
  } else if (rest.starts_with('"') || rest.starts_with('\'')) {
    if (const auto text = TakeQuoted(rest)) return Operand{.kind = Kind::kString, .text = *text};
    rest = {};
  }
  return {};
}

// The length of the field name or keyword at the start.
size_t WordSize(std::string_view text, std::string_view also) {
  const auto ends = [also](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) == 0 && also.find(c) == std::string_view::npos;
  };
  return static_cast<size_t>(std::ranges::find_if(text, ends) - text.begin());
}

}  // namespace

Filter::Filter(std::string_view expression, uint64_t steps_max) : steps_left_(steps_max) {
  error_ = Compile(expression);
}

// On failure, `rest` begins with the bad token, or is empty if a string or list has no end.
std::optional<Filter::Step> Filter::TakeOperand(std::string_view& rest) {
  if (TakePrefix(rest, ".")) {
    const std::string_view name = rest.substr(0, WordSize(rest, "_-"));
    rest.remove_prefix(name.size());
    return Step{.field = fields_.try_emplace(name, fields_.size()).first->second, .operand = {.text = name}};
  }
  if (TakePrefix(rest, "[")) {
    std::vector<Operand>& items = constants_.lists.emplace_front();
    while (!TakePrefix(rest, "]")) {
      const std::optional<Operand> item = TakeLiteral(rest);
      if (!item || !(TakePrefix(rest, ",") || rest.starts_with(']'))) return {};
      items.push_back(*item);
    }
    return Step{.operand = {.kind = Kind::kList, .items = &items}};
  }
  if (const std::string_view word = rest.substr(0, WordSize(rest, ""));
      word == "null" || word == "true" || word == "false") {
    rest.remove_prefix(word.size());
    return Step{
        .operand = {.kind = word == "null" ? Kind::kNull : Kind::kNumber, .number = word == "true" ? 1.0 : 0.0}};
  }
  const std::optional<Operand> literal = TakeLiteral(rest);
  return literal ? std::optional(Step{.operand = *literal}) : std::nullopt;
}

// Dijkstra's shunting-yard algorithm.
std::optional<std::string_view> Filter::Compile(std::string_view expression) {
  std::vector<const Operator*> waiting;  // null is an opening parenthesis
  const auto emit_from = [&](int precedence) {
    for (; !waiting.empty() && waiting.back() != nullptr && waiting.back()->precedence >= precedence;
         waiting.pop_back())
      steps_.push_back({.operation = waiting.back()});
  };
  bool wants_operand = true;
  std::string_view rest = expression;
  while (SkipSpace(rest), !rest.empty()) {
    if (TakePrefix(rest, "(")) {
      if (!wants_operand) return expression;
      waiting.push_back(nullptr);
    } else if (TakePrefix(rest, ")")) {
      emit_from(0);
      if (wants_operand || waiting.empty()) return expression;
      waiting.pop_back();
    } else if (const Operator* next = wants_operand && BeginsWithNumber(rest) ? nullptr : TakeOperator(rest)) {
      if (wants_operand != (next->precedence == kNot)) return expression;
      emit_from(next->precedence + (next->precedence >= kPower ? 1 : 0));  // these two group from the right
      waiting.push_back(next);
      wants_operand = true;
    } else {
      const std::optional<Step> step = TakeOperand(rest);
      if (!step) return rest.empty() ? expression : rest;
      if (!wants_operand) return expression;
      steps_.push_back(*step);
      wants_operand = false;
    }
  }
  emit_from(0);
  return wants_operand || !waiting.empty() ? std::optional(expression) : std::nullopt;
}

bool Filter::Spend(uint64_t steps) {
  steps_left_ -= std::min(steps_left_, steps);
  return !exhausted();
}

bool Filter::Matches(std::string_view attributes) {
  constexpr uint64_t kFreeStepsPerElement = 1000;
  if (exhausted()) return false;
  steps_left_ += kFreeStepsPerElement + attributes.size();
  OperandStorage storage;
  stack_.clear();
  values_.assign(fields_.size(), std::nullopt);
  if (!Spend(steps_.size())) return false;
  for (const Step& step : steps_) {
    if (step.operation != nullptr) {
      const Operand right = stack_.back();
      if (step.operation->precedence != kNot) stack_.pop_back();
      if (!Spend(StepsFor(stack_.back(), right))) return false;
      stack_.back() = {.number = step.operation->apply(stack_.back(), right)};
    } else if (step.field) {
      std::optional<Operand>& value = values_[*step.field];
      if (!value && Spend(attributes.size() / kFilterBytesPerStep))
        value = ReadField(attributes, step.operand.text, storage);
      if (!value) return false;
      stack_.push_back(*value);
    } else {
      stack_.push_back(step.operand);
    }
  }
  return IsTrue(stack_.back());
}

}  // namespace tessera::vector_set
