#include "server/search/engine/query_run.h"

#include <algorithm>
#include <cfloat>
#include <cmath>

#include "server/vectors/index.h"

namespace tessera::search {
namespace {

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
      plan_(MakePlan(query, index, settings_.expired)),
      scoring_(index, query.options) {
  FindYieldingRanges(plan_, yielding_);
  if (!query_.knn || !SearchVectorsDirectly()) candidates_.emplace(FindCandidates());
}

bool QueryRun::Matches(DocId id) const {
  const DocumentRecord& record = index_.record(id);
  return view_.Sees(record) && plan_.Matches(id, record) && (!settings_.accepts || settings_.accepts(record.key));
}

Candidates QueryRun::FindCandidates() const {
  if (!query_.options.in_keys) return {plan_, index_, settings_.expired};
  std::vector<DocId> ids;
  for (const std::string& key : *query_.options.in_keys)
    if (const auto id = index_.Find(key)) ids.push_back(*id);
  return Candidates(std::move(ids));
}

// Lets the vector index search, with the rest of the query as its filter. Returns false if it is better to find the
// filter's matches first and compare each: when they are few, or when a full scan would take long enough to need
// slices.
bool QueryRun::SearchVectorsDirectly() {
  constexpr size_t kFewMatches = 2000, kSelectiveShare = 20, kScanBytesMax = 8 << 20;
  const VectorClause& knn = *query_.knn;
  const VectorOptions& field = index_.schema().fields[knn.field].vector;
  const vectors::Index& vectors = index_.vectors(knn.field);
  const size_t count = std::min<uint64_t>(knn.count, vectors.size());
  if (count == 0) return true;
  if (query_.options.in_keys || knn.policy == VectorClause::Policy::kExact) return false;
  const bool filtered = plan_.kind != Plan::Kind::kAll;
  const bool selective = plan_.estimate < std::max(kFewMatches, index_.size() / kSelectiveShare);
  if (filtered && selective && knn.policy != VectorClause::Policy::kGraph) return false;
  if (!field.hnsw && vectors.size() * field.bytes() > kScanBytesMax) return false;

  const vectors::QueryOptions options{.ef = knn.ef_runtime,
                                      .accepts = [this](uint64_t id) { return Matches(static_cast<DocId>(id)); },
                                      .expired = settings_.expired};
  const vectors::Matches found = vectors.Nearest(knn.blob, count, options);
  // A graph search may fail to reach some matches. It must not return fewer than there are.
  if (field.hnsw && found.matches.size() < count && !found.timed_out) return false;
  for (const vectors::Match& match : found.matches) nearest_.emplace_back(match.distance, match.label);
  return true;
}

void QueryRun::RankBatch() {
  if (batch_.empty()) return;
  const VectorClause& knn = *query_.knn;
  const size_t count = std::min<uint64_t>(knn.count, batch_.size());
  for (const vectors::Match& match : index_.vectors(knn.field).NearestAmong(knn.blob, count, batch_).matches) {
    nearest_.emplace_back(match.distance, match.label);
    std::push_heap(nearest_.begin(), nearest_.end());
    if (nearest_.size() <= knn.count) continue;
    std::pop_heap(nearest_.begin(), nearest_.end());
    nearest_.pop_back();
  }
  batch_.clear();
}

bool QueryRun::Step(const Add& add, const std::function<bool()>& pause) {
  constexpr size_t kBatchMax = 256, kNodesBetweenPolls = 256;
  const size_t between_polls = kNodesBetweenPolls / CountPlanNodes(plan_) + 1;
  size_t checked = 0;
  for (DocId id = 0; candidates_ && candidates_->Next(id);) {
    if (Matches(id)) {
      if (query_.knn)
        batch_.push_back(id);
      else
        Emit(id, 0, add);
      if (batch_.size() == kBatchMax) RankBatch();
    }
    if (++checked == between_polls) {
      if (pause()) return false;
      checked = 0;
    }
  }
  Finish(add);
  return true;
}

void QueryRun::Finish(const Add& add) {
  candidates_.reset();
  RankBatch();
  std::sort(nearest_.begin(), nearest_.end());
  for (const auto& [distance, id] : std::exchange(nearest_, {})) Emit(id, distance, add);
  double highest = 0;
  for (const Hit& hit : held_) highest = std::max(highest, hit.score);
  for (Hit& hit : std::exchange(held_, {})) {
    if (highest > 0) hit.score /= highest;
    add(hit);
  }
}

void QueryRun::Emit(DocId id, double knn_distance, const Add& add) {
  const DocumentRecord& record = index_.record(id);
  hit_.id = id;
  hit_.key = record.key;
  hit_.sequence = record.added;
  hit_.score = settings_.scores ? scoring_.Score(plan_, id, record) : 0;
  if (!std::isfinite(hit_.score))
    hit_.score = hit_.score > 0 ? DBL_MAX : 0;  // after huge weights; hits must stay ordered
  hit_.distances.assign(query_.distance_names.size(), NAN);
  if (query_.knn && query_.knn->distance >= 0) hit_.distances[static_cast<size_t>(query_.knn->distance)] = knn_distance;
  for (const Plan* range : yielding_)
    if (const auto found = range->distances.find(id); found != range->distances.end())
      hit_.distances[static_cast<size_t>(range->node->vector.distance)] = found->second;
  if (settings_.scores && query_.options.scorer == Scorer::kBm25StdNorm)
    held_.push_back(hit_);
  else
    add(hit_);
}

}  // namespace tessera::search
