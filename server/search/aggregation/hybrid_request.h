// The arguments of FT.HYBRID:
//
//   [2] SEARCH query [SCORER name] [YIELD_SCORE_AS name]
//   VSIM @field vector [KNN n K k ... | RANGE n RADIUS r ...] [FILTER [n] query ...] [YIELD_SCORE_AS name]
//   [COMBINE RRF n ... | COMBINE LINEAR n ...] [the steps of FT.AGGREGATE] [PARAMS ...] [TIMEOUT ms] [WITHCURSOR ...]
#pragma once

#include <optional>
#include <string>

#include "server/search/aggregation/cursors.h"
#include "server/search/engine/aggregate/steps.h"
#include "server/search/queries/local_query.h"

namespace tessera::search {

struct HybridRequest {
  QueryRequest text, vector;  // the vector query's last distance is the one that ranks
  std::string metric;
  std::optional<double> radius, epsilon;  // of RANGE
  std::string text_score_name, vector_score_name, combined_score_name;
  uint64_t window = 20;      // how many of the best matches of the text query count
  uint64_t neighbours = 10;  // the same for the vector query
  bool linear = false;       // otherwise reciprocal rank fusion
  double constant = 60, alpha = 0.3, beta = 0.7;
  aggregate::Steps steps;
  std::optional<CursorOptions> cursor;
};

// `arguments` start with SEARCH. Returns an error reply, or nothing.
std::string ParseHybrid(Arguments arguments, const Schema& schema, const CommandContext& ctx, HybridRequest& request);

}  // namespace tessera::search
