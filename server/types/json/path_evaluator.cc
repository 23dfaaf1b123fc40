#include <algorithm>
#include <list>

#include "server/types/json/limits.h"
#include "server/types/json/path.h"
#include "server/types/json/path_functions.h"

namespace tessera::json {
namespace {

using Segments = std::span<const Segment>;

// The member that a name or an index selects.
std::optional<Member> SelectOne(const Selector& selector, View parent) {
  if (selector.type == Selector::Type::kName) return parent.is_object() ? parent.Find(selector.label) : std::nullopt;
  if (!parent.is_array()) return std::nullopt;
  const int64_t index = *selector.start + (*selector.start < 0 ? static_cast<int64_t>(parent.size()) : 0);
  return index >= 0 ? parent.At(static_cast<size_t>(index)) : std::nullopt;
}

class Evaluator {
 public:
  Evaluator(View root, uint64_t budget, ByteBudget& memory) : root_(root), work_(budget), memory_(memory) {}

  struct Output {
    std::vector<View>& matches;
    Locations* locations = nullptr;
    std::vector<uint32_t> steps;  // to the current value, if locations are wanted
  };

  void Walk(Segments segments, View value, Output& out) {
    // Filters that start again at the root could otherwise overflow the stack.
    constexpr size_t kRecursionMax = 2 * kForeignDepthMax;
    if (segments.empty()) {
      // The caller may scan each match.
      if (!SpendOnScan(value) || !work_.Spend(out.steps.size() / 4)) return;
      // A write keeps each location twice, and a result for each match.
      constexpr size_t kMatchBytes = 24, kLocationBytes = 96, kStepBytes = 12;
      if (!Hold(out.locations == nullptr ? kMatchBytes : kLocationBytes + out.steps.size() * kStepBytes)) return;
      out.matches.push_back(value);
      if (out.locations != nullptr) out.locations->Add(out.steps);
      return;
    }
    if (!value.has_members() && !segments[0].selectors[0].tests_itself) return;
    if (++recursion_ > kRecursionMax) work_.Spend(work_.budget());
    for (const Selector& selector : segments[0].selectors)
      if (SpendOnScan(value)) Apply(selector, segments.subspan(1), value, out);
    if (segments[0].descends && value.has_members() && SpendOnScan(value))
      for (Members member = value.members(); !member.done() && work_.Spend(1); ++member) Enter(segments, *member, out);
    --recursion_;
  }

  Document Project(const Expression& expression) {
    Push(expression, root_);
    return TakeList(0);
  }

  uint64_t budget() const { return work_.budget(); }

 private:
  // A lack of memory also uses up the work, which ends all loops.
  bool Hold(size_t bytes) { return memory_.Take(bytes) || work_.Spend(work_.budget()); }

  bool SpendOnScan(View parent) { return work_.Spend(1 + parent.slot().size() / 32); }

  void Enter(Segments segments, const Member& member, Output& out) {
    if (out.locations == nullptr) return Walk(segments, member.value, out);
    out.steps.push_back(member.position);
    Walk(segments, member.value, out);
    out.steps.pop_back();
  }

  void Apply(const Selector& selector, Segments rest, View parent, Output& out) {
    if (selector.type <= Selector::Type::kIndex) {
      if (const std::optional<Member> member = SelectOne(selector, parent)) Enter(rest, *member, out);
    } else if (selector.type == Selector::Type::kSlice) {
      if (parent.is_array() && selector.step != 0) ApplySlice(selector, rest, parent, out);
    } else if (selector.tests_itself && !parent.is_array()) {
      if (Test(selector.filter[0], parent)) Walk(rest, parent, out);
    } else if (parent.has_members()) {
      for (Members member = parent.members(); !member.done() && work_.Spend(1); ++member)
        if (selector.filter.empty() || Test(selector.filter[0], member->value)) Enter(rest, *member, out);
    }
  }

  void ApplySlice(const Selector& slice, Segments rest, View array, Output& out) {
    std::vector<Member> of_text;
    if (array.container() == nullptr)
      for (const Member& member : array.members()) of_text.push_back(member);
    work_.Spend(of_text.size());
    const auto size = static_cast<int64_t>(array.container() == nullptr ? of_text.size() : array.size());
    const bool forward = slice.step > 0;
    const auto bound = [&](int64_t index) {
      return std::clamp<int64_t>(index < 0 ? index + size : index, forward ? 0 : -1, forward ? size : size - 1);
    };
    const int64_t end = bound(slice.end.value_or(forward ? size : -size - 1));
    for (int64_t index = bound(slice.start.value_or(forward ? 0 : size));
         (forward ? index < end : index > end) && work_.Spend(1); index += slice.step)
      Enter(rest, of_text.empty() ? *array.At(static_cast<size_t>(index)) : of_text[static_cast<size_t>(index)], out);
  }

  bool Test(const Expression& expression, View current) {
    const auto passes = [&](const Expression& operand) { return Test(operand, current); };
    if (!work_.Spend(1)) return false;
    if (expression.type == Expression::Type::kNot) return !passes(expression.operands[0]);
    if (expression.type == Expression::Type::kAnd) return std::ranges::all_of(expression.operands, passes);
    if (expression.type == Expression::Type::kOr) return std::ranges::any_of(expression.operands, passes);

    const ByteBudget::Scope operands(memory_);
    const size_t base = values_.size(), computed = computed_.size();
    bool result = false;
    if (expression.type == Expression::Type::kCall && expression.function->test != nullptr) {
      result = CallTest(expression, current);
    } else {
      Push(expression, current);
      result = values_.size() > base;
    }
    PopTo(base);
    while (computed_.size() > computed) computed_.pop_back();
    return result;
  }

  bool CallTest(const Expression& call, View current) {
    const Function& function = *call.function;
    const size_t left = values_.size();
    if (function.takes == Function::Takes::kOneEach)
      return PushArguments(call, current) && function.test(Arguments(values_).subspan(left), work_);
    Push(call.operands[0], current);
    const size_t right = values_.size();
    Push(call.operands[1], current);
    if (left == right || right == values_.size()) return function.takes == Function::Takes::kAnyPairOrNone;
    for (size_t i = left; i < right; ++i) {
      for (size_t j = right; j < values_.size(); ++j) {
        const View pair[] = {values_[i], values_[j]};
        if (!work_.Spend(ReadingCost(pair[0]) + ReadingCost(pair[1]) + 1)) return false;
        if (function.test(Arguments(pair), work_)) return true;
      }
    }
    return false;
  }

  // A function's result is small, or shares its argument's nodes, or joins strings.
  static uint64_t StringBytes(Arguments arguments) {
    uint64_t bytes = 0;
    for (const View argument : arguments) bytes += argument.has_members() ? 0 : argument.text_bytes();
    return bytes;
  }

  static uint64_t ReadingCost(View value) { return value.text_bytes() / 16; }

  // Returns false if the call has no result because of its arguments.
  bool PushArguments(const Expression& call, View current) {
    const Function& function = *call.function;
    if (function.operands != 0 && function.operands != call.operands.size()) return false;
    return std::ranges::all_of(call.operands, [&](const Expression& operand) {
      const size_t base = values_.size();
      Push(operand, current);
      if (function.takes == Function::Takes::kListEach) {
        const View list = computed_.emplace_back(TakeList(base)).view();
        values_.push_back(list);
      }
      // The names or elements in a list are copies.
      for (size_t i = base; function.gives_list && i < values_.size(); ++i)
        if (work_.Spend(ReadingCost(values_[i]))) Hold(values_[i].text_bytes());
      if (function.takes >= Function::Takes::kAllValues) return work_.Spend(1);
      return values_.size() == base + 1 && work_.Spend(1 + ReadingCost(values_.back()));
    });
  }

  // Appends the expression's values to values_.
  void Push(const Expression& expression, View current) {
    if (expression.type == Expression::Type::kLiteral) {
      values_.push_back(expression.literal.view());
    } else if (expression.type == Expression::Type::kQuery) {
      Output out{values_};
      Walk(expression.query.segments, expression.query.relative ? current : root_, out);
    } else if (expression.type == Expression::Type::kCall && expression.function->compute != nullptr) {
      const size_t base = values_.size();
      Document result;
      if (PushArguments(expression, current) && Hold(StringBytes(Arguments(values_).subspan(base))))
        result = expression.function->compute(Arguments(values_).subspan(base));
      PopTo(base);
      if (result.empty()) return;
      const View value = computed_.emplace_back(std::move(result)).view();
      if (!expression.function->gives_list) return values_.push_back(value);
      for (Members member = value.members(); !member.done() && Hold(sizeof(View)); ++member)
        values_.push_back(member->value);
    } else {
      values_.emplace_back(Test(expression, current) ? "true" : "false");
    }
  }

  // Moves the values from `base` on into an array. Empty if the work or the memory is used up.
  Document TakeList(size_t base) {
    const Arguments elements = Arguments(values_).subspan(base);
    for (const View element : elements) Hold(element.slot().size());
    Document list = work_.Spend(1) ? Document::OfValues(elements) : Document();
    PopTo(base);
    return list;
  }

  void PopTo(size_t size) { values_.erase(values_.begin() + static_cast<ptrdiff_t>(size), values_.end()); }

  const View root_;
  Work work_;
  ByteBudget& memory_;
  size_t recursion_ = 0;
  std::vector<View> values_;      // a stack of operands
  std::list<Document> computed_;  // the operands that are not in the document
};

}  // namespace

bool Path::Select(View root, std::vector<View>& matches, Locations* locations, uint64_t& work,
                  ByteBudget& memory) const {
  if (!selects_) return true;
  Evaluator evaluator(root, work, memory);
  Evaluator::Output out{matches, locations};
  if (locations != nullptr) out.steps.reserve(query_.segments.size());
  evaluator.Walk(query_.segments, root, out);
  work = evaluator.budget();
  return work > 0;
}

uint64_t Path::BytesCovered(View root, uint64_t small_bytes) const {
  View value = root;
  for (const Segment& segment : query_.segments) {
    if (projects() || !segment.singular() || value.text_bytes() <= small_bytes) break;
    const std::optional<Member> member = value.has_members() ? SelectOne(segment.selectors[0], value) : std::nullopt;
    if (!member) return 0;
    value = member->value;
  }
  return value.text_bytes();
}

Document Path::Project(View root, uint64_t& work, ByteBudget& memory) const {
  Evaluator evaluator(root, work, memory);
  Document list = evaluator.Project(projection_[0]);
  work = evaluator.budget();
  return list;
}

std::vector<std::string> Path::TrailingLabels() const {
  std::vector<std::string> labels;
  for (auto segment = query_.segments.rbegin(); segment != query_.segments.rend(); ++segment) {
    if (segment->selectors.size() != 1 || segment->selectors[0].type != Selector::Type::kName) break;
    labels.push_back(segment->selectors[0].label);
    if (segment->descends) break;
  }
  std::ranges::reverse(labels);
  return labels;
}

std::vector<Path> Path::BeforeTrailingLabels() const {
  const size_t kept = query_.segments.size() - TrailingLabels().size();
  if (kept == query_.segments.size()) return {};
  std::vector<Path> paths(query_.segments[kept].descends ? 2 : 1, *this);
  for (Path& path : paths) path.query_.segments.resize(kept);
  if (paths.size() == 2) paths[1].query_.segments.push_back({.descends = true, .selectors = {Selector()}});
  return paths;
}

std::optional<View> Path::SelectParent(View root, Locations& location) const {
  std::vector<View> matches;
  Evaluator::Output out{matches, &location};
  ByteBudget memory;
  Evaluator(root, UINT64_MAX, memory).Walk(Segments(query_.segments).first(query_.segments.size() - 1), root, out);
  return matches.empty() ? std::nullopt : std::optional(matches[0]);
}

}  // namespace tessera::json
