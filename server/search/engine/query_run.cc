#include "server/search/engine/query_run.h"

#include <algorithm>
#include <cfloat>
#include <cmath>

#include "server/search/engine/profile.h"
#include "server/vectors/lookup.h"

namespace tessera::search {
namespace {

constexpr size_t kHitsBetweenPauses = 16;

void FindYieldingRanges(const Plan& plan, std::vector<const Plan*>& found) {
  if (plan.kind == Plan::Kind::kNear && plan.node->vector.distance >= 0) found.push_back(&plan);
  for (const Plan& child : plan.children) FindYieldingRanges(child, found);
}

size_t CountPlanNodes(const Plan& plan) {
  size_t count = 1;
  for (const Plan& child : plan.children) count += CountPlanNodes(child);
  return count;
}

}  // namespace

QueryRun::QueryRun(Index& index, const Query& query, Settings settings)
    : index_(index),
      query_(query),
      settings_(std::move(settings)),
      view_(index),
      planner_(query, index),
      plan_(planner_.plan()),
      scoring_(index, query) {
  if (!query.options.in_keys) return;
  for (const std::string& key : *query.options.in_keys)
    if (const auto id = index.Find(key)) in_keys_.push_back(*id);
}

QueryRun::~QueryRun() = default;

bool QueryRun::Step(const Add& add, const Pause& pause) {
  QueryProfile* const profile = query_.options.profile.get();
  if (profile == nullptr) return Advance(add, pause);
  Meter consumer;
  const auto measured_add = [&](const Hit& hit) {
    const Stopwatch watch(&consumer);
    ++profile->run.count;
    add(hit);
  };
  const int64_t start_us = MonotonicUs();
  const bool ended = Advance(measured_add, pause);
  profile->run.time_us += MonotonicUs() - start_us - consumer.time_us;
  if (ended) profile->iterators = DescribeIterators(plan_, query_);
  return ended;
}

bool QueryRun::Advance(const Add& add, const Pause& pause) {
  if (!planned_) {
    if (stopped_) return true;
    if (!planner_.Step(pause)) return false;
    planned_ = true;
    Begin();
  }
  return SearchVectorIndex(add, pause) && CheckCandidates(add, pause) && EmitHeldBack(add, pause);
}

void QueryRun::Stop() {
  stopped_ = true;
  if (lookup_ != nullptr) lookup_->Stop();
}

void QueryRun::Begin() {
  constexpr size_t kNodesBetweenPauses = 64;
  checks_between_pauses_ = kNodesBetweenPauses / CountPlanNodes(plan_) + 1;
  FindYieldingRanges(plan_, yielding_);
  if (query_.knn && query_.knn->count == 0) return;
  // For the bitmap of candidates, and for the neighbours that a search keeps.
  constexpr size_t kNeighbourBytes = 64;
  const size_t neighbours = query_.knn ? std::max<uint64_t>(query_.knn->count, query_.knn->ef_runtime) : 0;
  if (!query_.options.budget->Take(planner_.id_limit() / 8 + std::min(neighbours, index_.size()) * kNeighbourBytes))
    return;
  if (!query_.knn || !PrefersVectorIndex()) {
    candidates_.emplace(FindCandidates());
    return;
  }
  const VectorClause& knn = *query_.knn;
  const vectors::QueryOptions options{.ef = knn.ef_runtime,
                                      .accepts = [this](uint64_t label) { return Matches(DocumentOf(label)); },
                                      .distances_between_pauses = checks_between_pauses_};
  lookup_instant_ = index_.instant();
  lookup_ = std::make_unique<vectors::Lookup>(index_.vectors(knn.field), knn.blob, vectors::Lookup::Nearest{knn.count},
                                              options);
}

bool QueryRun::Matches(DocId id) const {
  const ByteBudget::Scope scope(*query_.options.budget);
  const DocumentRecord& record = index_.record(id);
  return view_.Sees(record) &&
         (plan_.meter == nullptr ? plan_.Matches(id, record) : plan_.MatchesMeasured(id, record)) &&
         (!settings_.accepts || settings_.accepts(record.key));
}

Candidates QueryRun::FindCandidates() const {
  return query_.options.in_keys ? Candidates(in_keys_) : Candidates(plan_, index_, planner_.id_limit());
}

// The vector index can search with the rest of the query as its filter. It is better to find the filter's matches first
// and compare each when they are few, or when the index would compare all its vectors anyway.
bool QueryRun::PrefersVectorIndex() const {
  constexpr size_t kFewMatches = 2000, kSelectiveShare = 20;
  const VectorClause& knn = *query_.knn;
  if (query_.options.in_keys || knn.policy == VectorClause::Policy::kExact) return false;
  if (plan_.kind == Plan::Kind::kAll || knn.policy == VectorClause::Policy::kGraph) return true;
  return index_.schema().fields[knn.field].vector.hnsw &&
         plan_.estimate >= std::max(kFewMatches, index_.size() / kSelectiveShare);
}

bool QueryRun::SearchVectorIndex(const Add& add, const Pause& pause) {
  if (lookup_ == nullptr) return true;
  if (query_.options.profile != nullptr) query_.options.profile->searched_vector_index = true;
  if (!lookup_->Step(pause)) return false;
  const vectors::Matches& matches = lookup_->matches();
  if (!stopped_ && matches.size() < query_.knn->count && !lookup_->exhaustive()) {
    // A graph search may fail to reach some matches. It must not return fewer than there are.
    candidates_.emplace(FindCandidates());
  } else {
    for (Pacer pacer(pause, kHitsBetweenPauses); emitted_ < matches.size();) {
      const vectors::Match& match = matches[emitted_++];
      Emit(DocumentOf(match.label), match.distance, add);
      if (pacer.ShouldPause()) return false;
    }
  }
  lookup_.reset();
  return true;
}

bool QueryRun::CheckCandidates(const Add& add, const Pause& pause) {
  constexpr size_t kBatchMax = 64;
  if (!candidates_) return true;
  if (query_.options.profile != nullptr) query_.options.profile->compared_candidates = true;
  Pacer pacer(pause, checks_between_pauses_);
  for (DocId id = 0; !stopped_ && candidates_->Next(id);) {
    if (Matches(id)) {
      if (query_.knn)
        batch_.push_back(id);
      else
        Emit(id, 0, add);
      if (batch_.size() == kBatchMax) RankBatch();
    }
    if (pacer.ShouldPause()) return false;
  }
  candidates_.reset();
  RankBatch();
  return true;
}

void QueryRun::RankBatch() {
  if (batch_.empty()) return;
  const VectorClause& knn = *query_.knn;
  lookup_instant_ = index_.instant();
  for (uint64_t& id : batch_) id = index_.LabelOf(static_cast<DocId>(id));
  for (const vectors::Match& match : index_.vectors(knn.field).NearestAmong(knn.blob, knn.count, batch_)) {
    const Neighbour neighbour(match.distance, DocumentOf(match.label));
    if (nearest_.size() == knn.count) {
      if (*nearest_.rbegin() < neighbour) break;
      nearest_.erase(std::prev(nearest_.end()));
    }
    nearest_.insert(neighbour);
  }
  batch_.clear();
}

bool QueryRun::EmitHeldBack(const Add& add, const Pause& pause) {
  Pacer pacer(pause, kHitsBetweenPauses);
  while (!nearest_.empty()) {
    Emit(nearest_.begin()->second, nearest_.begin()->first, add);
    nearest_.erase(nearest_.begin());
    if (pacer.ShouldPause()) return false;
  }
  while (released_ < held_.size()) {
    Hit hit = std::move(held_[released_++]);
    Normalize(hit, highest_score_);
    add(hit);
    if (pacer.ShouldPause()) return false;
  }
  return true;
}

double QueryRun::ScoreOf(DocId id) const {
  const Stopwatch watch(MeterOf(query_, &QueryProfile::scorer));
  const ByteBudget::Scope scope(*query_.options.budget);
  return scoring_.Score(plan_, id, index_.record(id));
}

void QueryRun::Emit(DocId id, double knn_distance, const Add& add) {
  const DocumentRecord& record = index_.record(id);
  hit_.id = id;
  hit_.key = record.key;
  hit_.sequence = record.sequence;
  hit_.score = settings_.scores ? ScoreOf(id) : 0;
  if (!std::isfinite(hit_.score))
    hit_.score = hit_.score > 0 ? DBL_MAX : 0;  // after huge weights; hits must stay ordered
  hit_.details = scoring_.DetailsOf(plan_, id, record);
  hit_.distances.assign(query_.distance_names.size(), NAN);
  if (query_.knn && query_.knn->distance >= 0) hit_.distances[static_cast<size_t>(query_.knn->distance)] = knn_distance;
  for (const Plan* range : yielding_)
    if (const auto found = range->distances.Find(id))
      hit_.distances[static_cast<size_t>(range->node->vector.distance)] = *found;
  if (!settings_.scores || query_.options.scorer != Scorer::kBm25StdNorm) return add(hit_);
  highest_score_ = std::max(highest_score_, hit_.score);
  if (hit_.details != nullptr) query_.options.budget->Take(hit_.details->MemoryBytes());
  if (query_.options.budget->Take(2 * sizeof(Hit) + hit_.distances.size() * sizeof(double))) held_.push_back(hit_);
}

}  // namespace tessera::search
