#include "server/search/engine/profile.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "server/search/engine/plan.h"

namespace tessera::search {
namespace {

using aggregate::Value;

class ProfileMap {
 public:
  explicit ProfileMap(const QueryProfile& profile) : profile_(profile) {}

  void Add(std::string_view name, Value value) {
    items_.push_back(Value::String(std::string(name)));
    items_.push_back(std::move(value));
  }
  void AddText(std::string_view name, std::string_view text) { Add(name, Value::String(std::string(text))); }
  void AddCount(std::string_view short_name, std::string_view long_name, uint64_t count) {
    Add(profile_.long_names ? long_name : short_name, Value::Number(static_cast<double>(count)));
  }
  void AddTime(std::string_view name, int64_t time_us) {
    if (profile_.times) Add(name, Value::Number(static_cast<double>(std::max<int64_t>(time_us, 0)) / 1000));
  }
  void AddWarning(std::string_view warning) {
    Value text = Value::String(std::string(warning.empty() ? "None" : warning));
    Add("Warning", profile_.long_names ? Value::List({std::move(text)}) : std::move(text));
  }
  void AddProcessors(const std::vector<Processor>& processors) {
    std::vector<Value> list;
    for (const Processor& processor : processors) {
      ProfileMap map(profile_);
      map.AddText("Type", processor.type);
      map.AddTime("Time", processor.meter.time_us);
      map.AddCount("Counter", "Results processed", processor.meter.count);
      list.push_back(map.Take());
    }
    Add("Result processors profile", Value::List(std::move(list)));
  }
  Value Take() { return Value::Map(std::move(items_)); }

 private:
  const QueryProfile& profile_;
  std::vector<Value> items_;
};

struct Iterator {
  static constexpr std::string_view kEmpty = "EMPTY", kWildcard = "WILDCARD";

  std::string_view type = kEmpty;
  Meter meter = {};
  uint64_t estimate = 0;
  std::optional<std::string> term = {};
  std::string union_type = {};
  std::string_view vector_mode = {};
  bool of_pattern = false;
  std::vector<Iterator> children = {};
};

std::string UnionTypeOf(const QueryNode& node) {
  using Kind = QueryNode::Kind;
  switch (node.kind) {
    case Kind::kTag:
      return "TAG";
    case Kind::kPrefix:
    case Kind::kSuffix:
    case Kind::kInfix:
      return "PREFIX - " + node.text;
    case Kind::kWildcard:
      return "WILDCARD - " + node.text;
    case Kind::kFuzzy:
      return "FUZZY - " + node.text;
    default:
      return "UNION";
  }
}

// Redis leaves out the parts of a query that cannot change its matches.
Iterator Simplified(Iterator iterator, std::string_view neutral_type) {
  std::erase_if(iterator.children, [&](const Iterator& child) { return child.type == neutral_type; });
  if (iterator.children.size() == 1) return std::move(iterator.children.front());
  if (iterator.children.empty()) iterator = {neutral_type, iterator.meter, iterator.estimate};
  return iterator;
}

// The terms are checked together, so only their union has a time.
Iterator IteratorOfTerms(const Plan& plan, ByteBudget& budget) {
  if (!budget.Take(plan.terms.size(), sizeof(Iterator))) return {};
  Iterator all = {"UNION", plan.meter->whole, plan.estimate};
  all.children.reserve(plan.terms.size());
  all.union_type = UnionTypeOf(*plan.node);
  all.of_pattern = plan.node->kind != QueryNode::Kind::kTerm;
  for (size_t i = 0; i < plan.terms.size(); ++i) {
    const Meter meter = {plan.meter->CountOfTerm(i), plan.terms.size() == 1 ? all.meter.time_us : 0};
    all.children.push_back(
        {plan.kind == Plan::Kind::kTags ? "TAG" : "TEXT", meter, plan.terms[i].documents, plan.terms[i].text});
  }
  if (plan.node->kind != QueryNode::Kind::kTerm) std::ranges::stable_sort(all.children, {}, &Iterator::term);
  return Simplified(std::move(all), Iterator::kEmpty);
}

Iterator IteratorOf(const Plan& plan, ByteBudget& budget) {
  using Kind = Plan::Kind;
  const QueryNode& node = *plan.node;
  Iterator iterator = {Iterator::kEmpty, plan.meter->whole, plan.estimate};
  for (const Plan& child : plan.children) iterator.children.push_back(IteratorOf(child, budget));
  const bool has_empty_child = std::ranges::count(iterator.children, Iterator::kEmpty, &Iterator::type) != 0;
  const auto as = [&iterator](std::string_view type) {
    iterator.type = type;
    return std::move(iterator);
  };
  switch (plan.kind) {
    case Kind::kNothing:
      return iterator;
    case Kind::kAll:
      return as(Iterator::kWildcard);
    case Kind::kWords:
    case Kind::kTags:
      if (node.kind == QueryNode::Kind::kShape) return as("GEO-SHAPE");
      return node.kind == QueryNode::Kind::kMissing ? as("MISSING") : IteratorOfTerms(plan, budget);
    case Kind::kNumeric:
      iterator.term = fmt::format("{:g} - {:g}", node.range.min, node.range.max);
      return as("NUMERIC");
    case Kind::kGeo:
      iterator.term = fmt::format("{:g},{:g} - {:g} {}", node.circle.longitude, node.circle.latitude,
                                  node.circle.radius, node.circle.unit);
      return as("GEO");
    case Kind::kNear:
      iterator.vector_mode = "RANGE_QUERY";
      return as("METRIC - VECTOR DISTANCE");
    case Kind::kAnd:
      if (has_empty_child) return {};
      if (!plan.in_order) std::ranges::stable_sort(iterator.children, {}, &Iterator::estimate);
      return Simplified(as("INTERSECT"), Iterator::kWildcard);
    case Kind::kOr:
      iterator.union_type = "UNION";
      return Simplified(as("UNION"), Iterator::kEmpty);
    case Kind::kNot:
    case Kind::kOptional:
      if (!has_empty_child) return as(plan.kind == Kind::kNot ? "NOT" : "OPTIONAL");
      iterator.children.clear();
      return as(Iterator::kWildcard);
  }
  return iterator;
}

Iterator KnnIterator(Iterator filter, const QueryProfile& profile) {
  Iterator knn = {"VECTOR", {profile.run.count, profile.run.time_us - profile.scorer.time_us}};
  knn.vector_mode = "STANDARD_KNN";
  if (filter.type == Iterator::kWildcard) return knn;
  knn.vector_mode = !profile.searched_vector_index ? "HYBRID_ADHOC_BF"
                    : profile.compared_candidates  ? "HYBRID_BATCHES_TO_ADHOC_BF"
                                                   : "HYBRID_BATCHES";
  knn.children.push_back(std::move(filter));
  return knn;
}

Value Describe(const Iterator& iterator, const Query& query, bool is_root = false) {
  constexpr size_t kIteratorBytes = 2048;  // as values, and in the reply
  const QueryProfile& profile = *query.options.profile;
  ProfileMap map(profile);
  if (!query.options.budget->Take(kIteratorBytes)) return map.Take();
  map.AddText("Type", iterator.type);
  if (!iterator.union_type.empty()) map.AddText("Query type", iterator.union_type);
  if (iterator.term) map.AddText("Term", *iterator.term);
  map.AddTime("Time", iterator.meter.time_us);
  map.AddCount("Counter", "Number of reading operations", iterator.meter.count);
  if (iterator.term) map.AddCount("Size", "Estimated number of matches", iterator.estimate);
  if (!iterator.vector_mode.empty()) map.AddText("Vector search mode", iterator.vector_mode);
  if (iterator.children.size() == 1) {
    map.Add("Child iterator", Describe(iterator.children.front(), query));
  } else if (iterator.of_pattern && profile.limited) {
    map.AddText("Child iterators", fmt::format("The number of iterators in the union is {}", iterator.children.size()));
  } else if (!iterator.children.empty()) {
    std::vector<Value> children;
    children.reserve(iterator.children.size());
    for (const Iterator& child : iterator.children) children.push_back(Describe(child, query));
    map.Add("Child iterators", Value::List(std::move(children)));
  }
  // Clients of Tessera may read this name with any redis-version.
  if (is_root && profile.long_names && profile.times) map.AddCount("Counter", "Counter", iterator.meter.count);
  return map.Take();
}

}  // namespace

Value DescribeIterators(const Plan& plan, const Query& query) {
  const QueryProfile& profile = *query.options.profile;
  Iterator root = IteratorOf(plan, *query.options.budget);
  if (query.options.in_keys) {
    Iterator both = {"INTERSECT", root.meter};
    both.children.push_back({"ID-LIST", {plan.meter->checks, 0}});
    both.children.push_back(std::move(root));
    root = Simplified(std::move(both), Iterator::kWildcard);
  }
  if (query.knn) root = KnnIterator(std::move(root), profile);
  return Describe(root, query, true);
}

std::vector<Processor> ProcessorsOfRun(const Query& query) {
  const QueryProfile& profile = *query.options.profile;
  std::vector<Processor> processors = {{"Index", {profile.run.count, profile.run.time_us - profile.scorer.time_us}}};
  if (!query.distance_names.empty()) processors.push_back({"Metrics Applier", {profile.run.count, 0}});
  if (profile.scores) processors.push_back({"Scorer", {profile.run.count, profile.scorer.time_us}});
  return processors;
}

Value DescribeRun(const Query& query, const std::vector<Processor>& processors, std::string_view warning) {
  const QueryProfile& profile = *query.options.profile;
  ProfileMap map(profile);
  map.AddTime("Total profile time", MonotonicUs() - profile.start_us);
  map.AddTime("Parsing time", profile.parsed_us - profile.start_us);
  map.AddTime("Pipeline creation time", 0);  // it is part of the parsing time
  map.AddWarning(warning);
  map.Add("Iterators profile", profile.iterators.absent() ? Describe({}, query, true) : profile.iterators);
  map.AddProcessors(processors);
  if (profile.times) map.AddText("Plan", profile.plan);
  return map.Take();
}

Value DescribeMerge(const Query& query, const std::vector<Processor>& processors, std::string_view warning) {
  const QueryProfile& profile = *query.options.profile;
  ProfileMap map(profile);
  map.AddTime("Total profile time", MonotonicUs() - profile.start_us);
  map.AddTime("Parsing time", profile.parsed_us - profile.start_us);
  map.AddTime("Pipeline creation time", 0);
  map.AddWarning(warning);
  map.AddProcessors(processors);
  return map.Take();
}

Value DescribeSearchMerge(const QueryProfile& profile, int64_t received_us) {
  ProfileMap map(profile);
  map.AddTime("Total Coordinator time", MonotonicUs() - profile.start_us);
  map.AddTime("Post Processing time", MonotonicUs() - received_us);
  return map.Take();
}

}  // namespace tessera::search
