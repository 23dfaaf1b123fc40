#include "server/search/engine/plan.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include "server/search/engine/expansion.h"
#include "server/search/engine/geo.h"
#include "server/vectors/index.h"

namespace tessera::search {
namespace {

using PlanKind = Plan::Kind;
using PositionLists = std::vector<std::vector<uint32_t>>;

// Whether one position of each list can be chosen, in this order, with at most `slop` other words between them.
bool AreCloseInOrder(const PositionLists& lists, int64_t slop) {
  for (const uint32_t first : lists.front()) {
    uint32_t last = first;
    for (size_t i = 1; i < lists.size(); ++i) {
      const auto next = std::upper_bound(lists[i].begin(), lists[i].end(), last);
      if (next == lists[i].end()) return false;
      last = *next;
    }
    if (int64_t{last} - first - (std::ssize(lists) - 1) <= slop) return true;
  }
  return false;
}

bool AreCloseInAnyOrder(const PositionLists& lists, int64_t slop) {
  std::vector<size_t> at(lists.size());
  for (;;) {
    size_t lowest = 0;
    uint32_t highest = 0;
    for (size_t i = 0; i < lists.size(); ++i) {
      if (lists[i][at[i]] < lists[lowest][at[lowest]]) lowest = i;
      highest = std::max(highest, lists[i][at[i]]);
    }
    if (int64_t{highest} - lists[lowest][at[lowest]] - (std::ssize(lists) - 1) <= slop) return true;
    if (++at[lowest] == lists[lowest].size()) return false;
  }
}

bool AreWordsClose(const Plan& plan, DocId id, const DocumentRecord& record) {
  PositionLists lists;
  for (const Plan& child : plan.children)
    if (auto positions = child.Positions(id, record); !positions.empty()) lists.push_back(std::move(positions));
  if (lists.size() < 2) return true;
  const int64_t slop = plan.slop < 0 ? INT32_MAX : plan.slop;
  return plan.in_order ? AreCloseInOrder(lists, slop) : AreCloseInAnyOrder(lists, slop);
}

class Planner {
 public:
  Planner(const Query& query, const Index& index, const std::function<bool()>& expired)
      : options_(query.options), index_(index), expired_(expired) {}

  Plan Make(const QueryNode& node) {
    using Kind = QueryNode::Kind;
    Plan plan{.node = &node};
    switch (node.kind) {
      case Kind::kNothing:
        break;
      case Kind::kAll:
        plan.kind = PlanKind::kAll;
        plan.estimate = index_.id_limit();
        break;
      case Kind::kTerm:
        plan.kind = PlanKind::kWords;
        for (const Expansion& word : ExpandWord(node, options_, index_)) AddTerm(word.term, word.fields, plan);
        break;
      case Kind::kPrefix:
      case Kind::kSuffix:
      case Kind::kInfix:
      case Kind::kWildcard:
      case Kind::kFuzzy:
        plan.kind = PlanKind::kWords;
        AddPattern(node, WordTerm(""), plan);
        break;
      case Kind::kTag:
        plan.kind = PlanKind::kTags;
        for (const QueryNode& tag : node.children) {
          if (tag.kind == Kind::kTerm)
            AddTerm(TagTerm(node.field, tag.text), tag.text_fields, plan);
          else
            AddPattern(tag, TagTerm(node.field, ""), plan);
        }
        break;
      case Kind::kMissing:
        plan.kind = PlanKind::kTags;
        AddTerm(MissingTerm(node.field), node.text_fields, plan);
        break;
      case Kind::kNumeric:
      case Kind::kGeo:
        MakeRange(node, plan);
        break;
      case Kind::kVectorRange:
        MakeNear(node.vector, plan);
        break;
      case Kind::kPhrase:
      case Kind::kAnd:
      case Kind::kOr:
      case Kind::kNot:
      case Kind::kOptional:
        MakeOperation(node, plan);
        break;
    }
    std::sort(plan.terms.begin(), plan.terms.end(), [](const PlanTerm& a, const PlanTerm& b) { return a.id < b.id; });
    return plan;
  }

 private:
  void AddTerm(TermId id, const TextFields& fields, Plan& plan) const {
    const size_t count = index_.dictionary().Documents(id).size();
    const auto with = static_cast<double>(count), all = std::max(static_cast<double>(index_.size()), with);
    plan.terms.push_back(
        {id, fields, std::logb(1 + (all + 1) / with), std::log(1 + (all - with + 0.5) / (with + 0.5))});
    plan.estimate += count;
  }

  void AddTerm(std::string_view term, const TextFields& fields, Plan& plan) const {
    if (const auto id = index_.dictionary().Find(term)) AddTerm(*id, fields, plan);
  }

  void AddPattern(const QueryNode& node, std::string_view prefix, Plan& plan) const {
    for (const TermId id : ExpandPattern(node, prefix, options_, index_.dictionary(), expired_))
      AddTerm(id, node.text_fields, plan);
  }

  void MakeRange(const QueryNode& node, Plan& plan) const {
    if (node.kind == QueryNode::Kind::kGeo) {
      const double degrees = DegreesOfLatitude(node.circle.meters) + 1e-9;
      plan.kind = PlanKind::kGeo;
      plan.min = node.circle.latitude - degrees;
      plan.max = node.circle.latitude + degrees;
    } else {
      const NumberRange& range = node.range;
      if (range.min == range.max && (range.min_excluded || range.max_excluded)) return;
      plan.kind = PlanKind::kNumeric;
      plan.min = range.min_excluded ? std::nextafter(range.min, HUGE_VAL) : range.min;
      plan.max = range.max_excluded ? std::nextafter(range.max, -HUGE_VAL) : range.max;
    }
    plan.estimate = index_.numbers(node.field).Estimate({plan.min, 0}, {plan.max, UINT32_MAX});
  }

  void MakeNear(const VectorClause& clause, Plan& plan) const {
    if (expired_()) return;
    const vectors::QueryOptions options{.ef = clause.ef_runtime, .epsilon = clause.epsilon, .expired = expired_};
    for (const vectors::Match& match : index_.vectors(clause.field).Within(clause.blob, clause.radius, options).matches)
      plan.distances.emplace(static_cast<DocId>(match.label), match.distance);
    plan.kind = PlanKind::kNear;
    plan.estimate = plan.distances.size();
  }

  void MakeOperation(const QueryNode& node, Plan& plan) {
    using Kind = QueryNode::Kind;
    for (const QueryNode& child : node.children) plan.children.push_back(Make(child));
    plan.estimate = index_.id_limit();
    if (node.kind == Kind::kNot || node.kind == Kind::kOptional) {
      plan.kind = node.kind == Kind::kNot ? PlanKind::kNot : PlanKind::kOptional;
    } else if (node.kind == Kind::kOr) {
      plan.kind = PlanKind::kOr;
      plan.estimate = 0;
      for (const Plan& child : plan.children) plan.estimate += child.estimate;
    } else {
      plan.kind = PlanKind::kAnd;
      plan.slop = node.kind == Kind::kPhrase ? 0 : node.slop >= 0 ? node.slop : options_.slop;
      plan.in_order = node.kind == Kind::kPhrase || node.in_order || options_.in_order;
      for (const Plan& child : plan.children) plan.estimate = std::min(plan.estimate, child.estimate);
    }
  }

  const QueryOptions& options_;
  const Index& index_;
  const std::function<bool()>& expired_;
};

}  // namespace

void Plan::ForEachTermIn(const DocumentRecord& record,
                         const std::function<bool(const PlanTerm&, std::span<const Occurrence>)>& visit) const {
  // Both lists are ordered by id, so each can skip ahead to the other's next term.
  auto term = terms.begin();
  auto occurrence = record.occurrences.begin();
  const auto end = record.occurrences.end();
  while (term != terms.end() && occurrence != end) {
    if (term->id < occurrence->term) {
      term = std::partition_point(term, terms.end(), [&](const PlanTerm& t) { return t.id < occurrence->term; });
    } else if (occurrence->term < term->id) {
      occurrence = std::partition_point(occurrence, end, [&](const Occurrence& o) { return o.term < term->id; });
    } else {
      const auto last = std::partition_point(occurrence, end, [&](const Occurrence& o) { return o.term == term->id; });
      if (!visit(*term++, {occurrence, last})) return;
    }
  }
}

bool Plan::Matches(DocId id, const DocumentRecord& record) const {
  const auto matches = [&](const Plan& child) { return child.Matches(id, record); };
  switch (kind) {
    case Kind::kNothing:
      return false;
    case Kind::kAll:
    case Kind::kOptional:
      return true;
    case Kind::kWords:
    case Kind::kTags: {
      bool found = false;
      ForEachTermIn(record, [&found](const PlanTerm& term, std::span<const Occurrence> occurrences) {
        found = std::any_of(occurrences.begin(), occurrences.end(),
                            [&term](const Occurrence& occurrence) { return term.fields[occurrence.text_ordinal]; });
        return !found;
      });
      return found;
    }
    case Kind::kNumeric:
    case Kind::kGeo:
      return std::any_of(record.numbers.begin(), record.numbers.end(), [this](const IndexedNumber& number) {
        if (number.field != node->field || number.value < min || number.value > max) return false;
        const Circle& circle = node->circle;
        return kind == Kind::kNumeric ||
               MetersBetween({circle.longitude, circle.latitude}, {number.longitude, number.value}) <= circle.meters;
      });
    case Kind::kNear:
      return distances.contains(id);
    case Kind::kAnd:
      return std::all_of(children.begin(), children.end(), matches) &&
             ((slop < 0 && !in_order) || AreWordsClose(*this, id, record));
    case Kind::kOr:
      return std::any_of(children.begin(), children.end(), matches);
    case Kind::kNot:
      return !matches(children.front());
  }
  return false;
}

std::vector<uint32_t> Plan::Positions(DocId id, const DocumentRecord& record) const {
  std::vector<uint32_t> positions;
  if (kind == Kind::kWords) {
    ForEachTermIn(record, [&positions](const PlanTerm& term, std::span<const Occurrence> occurrences) {
      for (const Occurrence& occurrence : occurrences)
        if (term.fields[occurrence.text_ordinal]) positions.push_back(occurrence.position);
      return true;
    });
  } else if (kind == Kind::kAnd || kind == Kind::kOr) {
    for (const Plan& child : children) {
      // The order of words is not checked again here: nested checks would take exponential time.
      const std::vector<uint32_t> more = child.Positions(id, record);
      if (kind == Kind::kAnd && child.kind == Kind::kWords && more.empty()) return {};
      positions.insert(positions.end(), more.begin(), more.end());
    }
  }
  std::sort(positions.begin(), positions.end());
  return positions;
}

Plan MakePlan(const Query& query, const Index& index, const std::function<bool()>& expired) {
  return Planner(query, index, expired).Make(query.root);
}

Candidates::Candidates(const Plan& plan, const Index& index, const std::function<bool()>& expired) {
  constexpr size_t kIdsPerListed = 512;  // from here on, sorting a list costs more than scanning a bitmap
  if (plan.estimate >= index.id_limit()) {
    all_below_ = index.id_limit();
    return;
  }
  if (plan.estimate > index.id_limit() / kIdsPerListed) bits_.resize(index.id_limit() / 64 + 1);
  Collect(plan, index, expired);
  std::sort(ids_.begin(), ids_.end());
  ids_.erase(std::unique(ids_.begin(), ids_.end()), ids_.end());
}

Candidates::Candidates(std::vector<DocId> ids) : ids_(std::move(ids)) {
  std::sort(ids_.begin(), ids_.end());
  ids_.erase(std::unique(ids_.begin(), ids_.end()), ids_.end());
}

void Candidates::Add(DocId id) {
  if (bits_.empty())
    ids_.push_back(id);
  else
    bits_[id / 64] |= uint64_t{1} << id % 64;
}

// The estimate of `plan` is below the number of ids, so it is none of the kinds that match any document.
void Candidates::Collect(const Plan& plan, const Index& index, const std::function<bool()>& expired) {
  for (const PlanTerm& term : plan.terms)
    index.dictionary().Documents(term.id).ForEach(0, UINT32_MAX, [this](DocId id) { Add(id); });
  for (const auto& [id, distance] : plan.distances) Add(id);
  if (plan.kind == PlanKind::kNumeric || plan.kind == PlanKind::kGeo)
    index.numbers(plan.node->field).ForEach({plan.min, 0}, {plan.max, UINT32_MAX}, [this](const auto& entry) {
      Add(entry.second);
    });
  if (plan.kind == PlanKind::kAnd)
    Collect(*std::ranges::min_element(plan.children, {}, &Plan::estimate), index, expired);
  if (plan.kind == PlanKind::kOr)
    for (const Plan& child : plan.children)
      if (!expired()) Collect(child, index, expired);
}

bool Candidates::Next(DocId& id) {
  if (all_below_ != 0) {
    id = static_cast<DocId>(next_);
    return next_++ < all_below_;
  }
  if (bits_.empty()) {
    if (next_ == ids_.size()) return false;
    id = ids_[next_++];
    return true;
  }
  while (next_ < bits_.size() && bits_[next_] == 0) ++next_;
  if (next_ == bits_.size()) return false;
  id = static_cast<DocId>(next_ * 64 + static_cast<size_t>(std::countr_zero(bits_[next_])));
  bits_[next_] &= bits_[next_] - 1;
  return true;
}

}  // namespace tessera::search
