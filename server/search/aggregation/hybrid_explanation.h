// EXPLAINSCORE of FT.HYBRID.
#pragma once

#include "server/search/aggregation/hybrid_request.h"

namespace tessera::search {

struct RankedScore {
  size_t rank = 0;  // from 1; 0 if the document is not in the ranking
  double score = 0;
};

// The combined score, and a tree of the form of HitDetails::explanation.
aggregate::Value ExplainHybridScore(const HybridRequest& request, double combined, RankedScore text, RankedScore vector,
                                    const aggregate::Value& text_explanation);

}  // namespace tessera::search
