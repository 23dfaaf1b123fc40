#include "server/search/engine/planner.h"

#include <algorithm>
#include <cmath>

#include "server/search/engine/geo.h"
#include "server/vectors/lookup.h"

namespace tessera::search {
namespace {

Plan::Kind PlanKindOf(QueryNode::Kind kind) {
  using Kind = QueryNode::Kind;
  switch (kind) {
    case Kind::kNothing:
      return Plan::Kind::kNothing;
    case Kind::kAll:
      return Plan::Kind::kAll;
    case Kind::kTag:
    case Kind::kMissing:
    case Kind::kShape:
      return Plan::Kind::kTags;
    case Kind::kNumeric:
      return Plan::Kind::kNumeric;
    case Kind::kGeo:
      return Plan::Kind::kGeo;
    case Kind::kVectorRange:
      return Plan::Kind::kNear;
    case Kind::kPhrase:
    case Kind::kAnd:
      return Plan::Kind::kAnd;
    case Kind::kOr:
      return Plan::Kind::kOr;
    case Kind::kNot:
      return Plan::Kind::kNot;
    case Kind::kOptional:
      return Plan::Kind::kOptional;
    default:
      return Plan::Kind::kWords;
  }
}

}  // namespace

Planner::Planner(const Query& query, const Index& index)
    : options_(query.options), index_(index), id_limit_(index.id_limit()), instant_(index.instant()) {
  Outline(query.root, plan_);
}

Planner::~Planner() = default;

void Planner::Outline(const QueryNode& node, Plan& plan) {
  using Kind = QueryNode::Kind;
  plan.node = &node;
  plan.budget = options_.budget.get();
  plan.kind = PlanKindOf(node.kind);
  if (options_.profile != nullptr) plan.meter = std::make_unique<PlanMeter>();
  if (plan.kind == Plan::Kind::kAnd) {
    plan.slop = node.kind == Kind::kPhrase ? 0 : node.slop >= 0 ? node.slop : options_.slop;
    plan.in_order = node.kind == Kind::kPhrase || node.in_order || options_.in_order;
  }
  if (node.kind == Kind::kTag) {
    for (const QueryNode& tag : node.children) leaves_.push_back({&plan, &tag});
  } else if (!node.children.empty()) {
    plan.children.resize(node.children.size());
    for (size_t i = 0; i < node.children.size(); ++i) Outline(node.children[i], plan.children[i]);
  } else if (node.kind != Kind::kNothing && node.kind != Kind::kAll) {
    leaves_.push_back({&plan, &node});
  }
}

bool Planner::Step(const Pause& pause) {
  while (bound_ < leaves_.size()) {
    Plan& plan = *leaves_[bound_].plan;
    const Stopwatch watch(plan.meter != nullptr ? &plan.meter->whole : nullptr);
    if (!Bind(*leaves_[bound_].node, plan, pause)) return false;
    if (++bound_ < leaves_.size() && pause()) return false;
  }
  Complete(plan_);
  return true;
}

bool Planner::Bind(const QueryNode& node, Plan& plan, const Pause& pause) {
  using Kind = QueryNode::Kind;
  const Dictionary& dictionary = index_.dictionary();
  if (node.kind == Kind::kVectorRange) return BindVectorRange(node.vector, plan, pause);
  if (node.kind == Kind::kShape) return BindShape(node, plan, pause);
  if (node.kind == Kind::kNumeric || node.kind == Kind::kGeo) {
    BindRange(node, plan);
  } else if (node.kind == Kind::kMissing) {
    AddTerm(dictionary.Find(MissingTerm(node.field)), node.text_fields, plan);
  } else if (node.kind != Kind::kTerm) {
    return BindPattern(node, plan, pause);
  } else if (plan.kind == Plan::Kind::kTags) {
    AddTerm(dictionary.Find(TagTerm(plan.node->field, node.text)), node.text_fields, plan, node.text);
  } else {
    for (const Expansion& word : ExpandWord(node, options_, index_))
      AddTerm(dictionary.Find(word.term), word.fields, plan,
              std::string_view(word.term).substr(word.term.starts_with('w') ? 1 : 0));
  }
  return true;
}

bool Planner::BindPattern(const QueryNode& node, Plan& plan, const Pause& pause) {
  constexpr size_t kDocumentsRead = 32;
  if (!scan_) {
    const WordPattern pattern(node, options_);
    if (pattern.too_short()) return true;
    const std::string kind = plan.kind == Plan::Kind::kTags ? TagTerm(plan.node->field, "") : WordTerm("");
    scan_.emplace(PatternScan{pattern, TermScan(kind, pattern.start())});
  }
  const bool ended = scan_->terms.Step(index_.dictionary(), Pacer(pause, 64), [&](std::string_view word, TermId id) {
    if (!scan_->pattern.Matches(word)) return true;
    const std::optional<bool> occurs = OccursIn(index_, id, node.text_fields, kDocumentsRead);
    if (occurs == false) return true;
    // Words of other fields and of removed documents do not count, and distant words do not displace closer ones.
    if (occurs && index_.CountCurrent(id, 1) != 0) {
      const auto edits = static_cast<size_t>(scan_->pattern.EditsTo(word));
      if (scan_->found[edits] >= options_.expansions_max) {
        *options_.expansions_cut = true;
        return edits > 0;
      }
      for (size_t i = edits; i < scan_->found.size(); ++i) ++scan_->found[i];
    }
    AddTerm(id, node.text_fields, plan, word);
    return true;
  });
  if (ended) scan_.reset();
  return ended;
}

bool Planner::BindShape(const QueryNode& node, Plan& plan, const Pause& pause) {
  if (!shapes_) shapes_.emplace(node.field, node.relation, *node.shape, *options_.budget);
  const bool ended = shapes_->Step(index_.dictionary(), pause, [&](TermId id) { AddTerm(id, node.text_fields, plan); });
  if (ended) shapes_.reset();
  return ended;
}

bool Planner::BindVectorRange(const VectorClause& clause, Plan& plan, const Pause& pause) {
  if (lookup_ == nullptr) {
    lookup_instant_ = index_.instant();
    lookup_ = std::make_unique<vectors::Lookup>(
        index_.vectors(clause.field), clause.blob, vectors::Lookup::Within{clause.radius},
        vectors::QueryOptions{.ef = clause.ef_runtime, .epsilon = clause.epsilon});
  }
  if (!lookup_->Step(pause)) return false;
  const vectors::Matches& matches = lookup_->matches();
  constexpr size_t kDistanceBytes = 48;
  if (plan.estimate == 0 && !options_.budget->Take(matches.size(), kDistanceBytes)) return false;
  if (plan.estimate == 0) plan.distances.Reserve(matches.size());
  for (Pacer pacer(pause, 256); plan.estimate < matches.size();) {
    const vectors::Match& match = matches[plan.estimate++];
    plan.distances.Add(index_.DocumentOf(match.label, lookup_instant_, instant_), match.distance);
    if (pacer.ShouldPause()) return false;
  }
  lookup_.reset();
  return true;
}

void Planner::BindRange(const QueryNode& node, Plan& plan) const {
  if (node.kind == QueryNode::Kind::kGeo) {
    const double degrees = DegreesOfLatitude(node.circle.meters) + 1e-9;
    plan.min = node.circle.latitude - degrees;
    plan.max = node.circle.latitude + degrees;
  } else {
    const NumberRange& range = node.range;
    if (range.min == range.max && (range.min_excluded || range.max_excluded)) {
      plan.kind = Plan::Kind::kNothing;
      return;
    }
    plan.min = range.min_excluded ? std::nextafter(range.min, HUGE_VAL) : range.min;
    plan.max = range.max_excluded ? std::nextafter(range.max, -HUGE_VAL) : range.max;
  }
  plan.estimate = index_.numbers(node.field).Estimate({plan.min, 0}, {plan.max, UINT32_MAX});
}

void Planner::AddTerm(std::optional<TermId> id, const TextFields& fields, Plan& plan, std::string_view text) const {
  if (!id || !options_.budget->Take(2 * sizeof(PlanTerm))) return;
  const size_t count = index_.dictionary().Documents(*id).size();
  const auto with = static_cast<double>(count), all = std::max(static_cast<double>(index_.size()), with);
  plan.terms.push_back({*id, fields, std::logb(1 + (all + 1) / with), std::log(1 + (all - with + 0.5) / (with + 0.5))});
  plan.terms.back().documents = count;
  const bool needs_text = options_.explains_scores || options_.lists_terms || options_.profile != nullptr;
  if (needs_text && options_.budget->Take(text.size())) plan.terms.back().text = text;
  plan.estimate += count;
}

void Planner::Complete(Plan& plan) const {
  using Kind = Plan::Kind;
  std::ranges::sort(plan.terms, {}, &PlanTerm::id);
  if (plan.kind == Kind::kAll || (!plan.children.empty() && plan.kind != Kind::kOr)) plan.estimate = id_limit_;
  for (Plan& child : plan.children) {
    Complete(child);
    if (plan.meter != nullptr) plan.meter->whole.time_us += child.meter->whole.time_us;
    if (plan.kind == Kind::kOr) plan.estimate += child.estimate;
    if (plan.kind == Kind::kAnd) plan.estimate = std::min(plan.estimate, child.estimate);
  }
}

}  // namespace tessera::search
