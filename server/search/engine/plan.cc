#include "server/search/engine/plan.h"

#include <algorithm>
#include <bit>

#include "server/search/engine/geo.h"

namespace tessera::search {
namespace {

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
  size_t positions = 0;
  for (const std::vector<uint32_t>& list : lists) positions += list.size();
  if (!plan.budget->Fits(lists.size() * positions)) return false;  // each position may be compared with each list
  const int64_t slop = plan.slop < 0 ? INT32_MAX : plan.slop;
  return plan.in_order ? AreCloseInOrder(lists, slop) : AreCloseInAnyOrder(lists, slop);
}

bool IsInFieldsOf(const PlanTerm& term, std::span<const Occurrence> occurrences) {
  return std::any_of(occurrences.begin(), occurrences.end(),
                     [&term](const Occurrence& occurrence) { return term.fields[occurrence.text_ordinal]; });
}

template <auto kCheckChild>
bool Check(const Plan& plan, DocId id, const DocumentRecord& record) {
  using Kind = Plan::Kind;
  const auto matches = [&](const Plan& child) { return (child.*kCheckChild)(id, record); };
  switch (plan.kind) {
    case Kind::kNothing:
      return false;
    case Kind::kAll:
    case Kind::kOptional:
      return true;
    case Kind::kWords:
    case Kind::kTags: {
      bool found = false;
      plan.ForEachTermIn(record, [&found](const PlanTerm& term, std::span<const Occurrence> occurrences) {
        found = IsInFieldsOf(term, occurrences);
        return !found;
      });
      return found;
    }
    case Kind::kNumeric:
    case Kind::kGeo:
      return std::any_of(record.numbers.begin(), record.numbers.end(), [&plan](const IndexedNumber& number) {
        if (number.field != plan.node->field || number.value < plan.min || number.value > plan.max) return false;
        const Circle& circle = plan.node->circle;
        return plan.kind == Kind::kNumeric ||
               MetersBetween({circle.longitude, circle.latitude}, {number.longitude, number.value}) <= circle.meters;
      });
    case Kind::kNear:
      return plan.distances.Find(id).has_value();
    case Kind::kAnd:
      return std::all_of(plan.children.begin(), plan.children.end(), matches) &&
             ((plan.slop < 0 && !plan.in_order) || AreWordsClose(plan, id, record));
    case Kind::kOr:
      return std::any_of(plan.children.begin(), plan.children.end(), matches);
    case Kind::kNot:
      return !matches(plan.children.front());
  }
  return false;
}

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
      if (!budget->Take(static_cast<size_t>(last - occurrence) * sizeof(Occurrence)) ||
          !visit(*term++, {occurrence, last}))
        return;
    }
  }
}

bool Plan::Matches(DocId id, const DocumentRecord& record) const { return Check<&Plan::Matches>(*this, id, record); }

bool Plan::MatchesMeasured(DocId id, const DocumentRecord& record) const {
  const Stopwatch watch(&meter->whole);
  bool found = kind == Kind::kOptional;
  if (kind == Kind::kWords || kind == Kind::kTags) {
    meter->term_counts.resize(terms.size());
    ForEachTermIn(record, [&](const PlanTerm& term, std::span<const Occurrence> occurrences) {
      if (!IsInFieldsOf(term, occurrences)) return true;
      ++meter->term_counts[static_cast<size_t>(&term - terms.data())];
      found = true;
      return true;
    });
  } else if (kind == Kind::kOr || kind == Kind::kOptional) {
    for (const Plan& child : children) found |= child.MatchesMeasured(id, record);
  } else {
    found = Check<&Plan::MatchesMeasured>(*this, id, record);
  }
  ++meter->checks;
  meter->whole.count += found ? 1 : 0;
  return found;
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

std::optional<bool> OccursIn(const Index& index, TermId id, const TextFields& fields, size_t documents_max) {
  if (fields.all()) return true;
  ByteBudget unlimited;
  const Plan word = {.kind = Plan::Kind::kWords, .budget = &unlimited, .terms = {{id, fields}}};
  bool found = false;
  size_t seen = 0;
  index.dictionary().Documents(id).VisitFrom(0, [&](DocId document) {
    found = word.Matches(document, index.record(document));
    return !found && ++seen < documents_max;
  });
  return seen < documents_max ? std::optional(found) : std::nullopt;
}

Candidates::Candidates(const Plan& plan, const Index& index, DocId id_limit) : id_limit_(id_limit) {
  constexpr size_t kIdsPerListed = 512;  // from here on, sorting a list costs more than scanning a bitmap
  all_ = plan.estimate >= id_limit;
  if (all_) return;
  if (plan.estimate > id_limit / kIdsPerListed) bits_.resize(id_limit / 64 + 1);
  Collect(plan, index);
  std::sort(ids_.begin(), ids_.end());
  ids_.erase(std::unique(ids_.begin(), ids_.end()), ids_.end());
}

Candidates::Candidates(std::vector<DocId> ids) : ids_(std::move(ids)) {
  std::sort(ids_.begin(), ids_.end());
  ids_.erase(std::unique(ids_.begin(), ids_.end()), ids_.end());
}

void Candidates::Add(DocId id) {
  if (id >= id_limit_) return;
  if (bits_.empty())
    ids_.push_back(id);
  else
    bits_[id / 64] |= uint64_t{1} << id % 64;
}

// The estimate of `plan` is below the number of ids, so it is none of the kinds that match any document. For the
// same reason this takes only a few nanoseconds per document of the index, and needs no pause.
void Candidates::Collect(const Plan& plan, const Index& index) {
  for (const PlanTerm& term : plan.terms)
    index.dictionary().Documents(term.id).ForEach(0, UINT32_MAX, [this](DocId id) { Add(id); });
  for (const auto& [id, distance] : plan.distances.entries()) Add(id);
  if (plan.kind == Plan::Kind::kNumeric || plan.kind == Plan::Kind::kGeo)
    index.numbers(plan.node->field).ForEach({plan.min, 0}, {plan.max, UINT32_MAX}, [this](const auto& entry) {
      Add(entry.second);
    });
  if (plan.kind == Plan::Kind::kAnd) Collect(*std::ranges::min_element(plan.children, {}, &Plan::estimate), index);
  if (plan.kind == Plan::Kind::kOr)
    for (const Plan& child : plan.children) Collect(child, index);
}

bool Candidates::Next(DocId& id) {
  if (all_) {
    id = static_cast<DocId>(next_);
    return next_++ < id_limit_;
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
