// One execution of a query. It can be paused, and it sees the index as it was at the start.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "server/search/engine/hit.h"
#include "server/search/engine/index.h"
#include "server/search/engine/planner.h"
#include "server/search/engine/query.h"
#include "server/search/engine/scoring.h"

namespace tessera::search {

class QueryRun {
 public:
  struct Settings {
    std::function<bool(std::string_view key)> accepts;  // optional: only these keys can match
    bool scores = true;
  };
  using Add = std::function<void(const Hit&)>;

  // `index` and `query` must outlive the run.
  QueryRun(Index& index, const Query& query, Settings settings);
  QueryRun(const QueryRun&) = delete;
  ~QueryRun();

  // Passes hits to `add` until `pause` returns true. Returns true when there are no more.
  // The hits are incomplete if the query's budget is exceeded, and the caller must then end the run.
  bool Step(const Add& add, const Pause& pause);
  // Ends the search early. The remaining steps pass on the hits that were held back, such as the nearest vectors so
  // far.
  void Stop();

 private:
  using Neighbour = std::pair<double, DocId>;

  bool Advance(const Add& add, const Pause& pause);
  void Begin();
  bool Matches(DocId id) const;
  DocId DocumentOf(uint64_t label) const { return index_.DocumentOf(label, lookup_instant_, view_.instant()); }
  Candidates FindCandidates() const;
  bool PrefersVectorIndex() const;
  // The phases after planning, in order. Each returns false after a pause, and true at once if it has nothing to do.
  bool SearchVectorIndex(const Add& add, const Pause& pause);
  bool CheckCandidates(const Add& add, const Pause& pause);
  bool EmitHeldBack(const Add& add, const Pause& pause);
  void RankBatch();
  double ScoreOf(DocId id) const;
  void Emit(DocId id, double knn_distance, const Add& add);

  const Index& index_;
  const Query& query_;
  const Settings settings_;
  const Index::View view_;
  Planner planner_;
  const Plan& plan_;
  const Scoring scoring_;
  std::vector<DocId> in_keys_;  // as of the view
  bool planned_ = false, stopped_ = false;
  size_t checks_between_pauses_ = 1;
  std::vector<const Plan*> yielding_;  // the vector ranges that yield their distance
  std::unique_ptr<vectors::Lookup> lookup_;
  uint64_t lookup_instant_ = 0;
  size_t emitted_ = 0;  // of the lookup's matches
  std::optional<Candidates> candidates_;
  std::vector<uint64_t> batch_;  // matches of a KNN query's filter whose distance is not known yet
  std::set<Neighbour> nearest_;
  std::vector<Hit> held_;  // until the highest score is known
  size_t released_ = 0;    // of those
  double highest_score_ = 0;
  Hit hit_;
};

}  // namespace tessera::search
