// The relevance of a document that matches a plan. Only words count; tags, numbers and vectors merely filter.
#pragma once

#include <vector>

#include "server/search/engine/index.h"
#include "server/search/engine/plan.h"

namespace tessera::search {

class Scoring {
 public:
  Scoring(const Index& index, const QueryOptions& options);
  // For BM25STD.NORM this is the plain BM25STD score, which the caller divides by the highest one.
  double Score(const Plan& plan, DocId id, const DocumentRecord& record) const;

 private:
  double Sum(const Plan& plan, DocId id, const DocumentRecord& record) const;
  double ScoreOfTerm(const PlanTerm& term, double frequency, const DocumentRecord& record) const;

  const Index& index_;
  const QueryOptions& options_;
  double average_length_;
  bool counts_frequencies_;
  std::vector<double> weights_;  // by Field::text_ordinal
};

}  // namespace tessera::search
