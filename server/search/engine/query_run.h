// One execution of a query. It can be paused, and it sees the index as it was at the start.
#pragma once

#include <functional>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "server/search/engine/hit.h"
#include "server/search/engine/index.h"
#include "server/search/engine/plan.h"
#include "server/search/engine/query.h"
#include "server/search/engine/scoring.h"

namespace tessera::search {

class QueryRun {
 public:
  struct Settings {
    std::function<bool(std::string_view key)> accepts;     // optional: only these keys can match
    std::function<bool()> expired = [] { return false; };  // polled in the steps that cannot be paused
    bool scores = true;
  };
  using Add = std::function<void(const Hit&)>;

  // `index` and `query` must outlive the run.
  QueryRun(Index& index, const Query& query, Settings settings);

  // Passes hits to `add` until `pause` returns true. Returns true when there are no more.
  bool Step(const Add& add, const std::function<bool()>& pause);
  // Ends the run early. Passes on the hits that were held back, such as the nearest vectors so far.
  void Finish(const Add& add);

 private:
  using Neighbour = std::pair<double, DocId>;

  bool Matches(DocId id) const;
  Candidates FindCandidates() const;
  bool SearchVectorsDirectly();
  void RankBatch();
  void Emit(DocId id, double knn_distance, const Add& add);

  Index& index_;
  const Query& query_;
  const Settings settings_;
  const Index::View view_;
  const Plan plan_;
  const Scoring scoring_;
  std::optional<Candidates> candidates_;
  std::vector<const Plan*> yielding_;  // the vector ranges that yield their distance
  std::vector<uint64_t> batch_;        // matches of a KNN query's filter whose distance is not known yet
  std::vector<Neighbour> nearest_;     // a heap, farthest first
  std::vector<Hit> held_;              // until the highest score is known
  Hit hit_;
};

}  // namespace tessera::search
