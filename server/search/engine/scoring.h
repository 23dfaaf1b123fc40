// The relevance of a document that matches a plan. The formulas and their explanations are those of Redis.
#pragma once

#include <vector>

#include "server/search/engine/index.h"
#include "server/search/engine/plan.h"

namespace tessera::search {

class Scoring {
 public:
  Scoring(const Index& index, const Query& query);
  // For BM25STD.NORM this is the plain BM25STD score, which the caller divides by the highest one.
  double Score(const Plan& plan, DocId id, const DocumentRecord& record) const;
  // Null unless the query asks for them. The caller takes their memory from the budget if it keeps them.
  std::shared_ptr<const HitDetails> DetailsOf(const Plan& plan, DocId id, const DocumentRecord& record) const;

 private:
  // Each function adds its explanation to `lines`, unless that is null.
  using Lines = std::vector<aggregate::Value>;
  double Total(const Plan& plan, DocId id, const DocumentRecord& record, Lines* lines) const;
  double Sum(const Plan& plan, DocId id, const DocumentRecord& record, Lines* lines) const;
  double ScoreOfTerm(const PlanTerm& term, double weight, double frequency, const DocumentRecord& record,
                     Lines* lines) const;
  double ScoreOfCondition(const Plan& plan, const DocumentRecord& record, Lines* lines) const;
  bool HasScoredTerms(const Plan& plan) const;
  bool is_tf_idf() const { return options_.scorer == Scorer::kTfIdf || options_.scorer == Scorer::kTfIdfDocNorm; }
  bool is_standard_bm25() const { return options_.scorer <= Scorer::kBm25StdTanh; }

  const Index& index_;
  const QueryOptions& options_;
  double average_length_;
  bool counts_frequencies_;
  bool knn_;                     // only words count then, so that the other matches stay in the order of their distance
  std::vector<double> weights_;  // by Field::text_ordinal
};

// The last step of BM25STD.NORM.
void Normalize(Hit& hit, double highest_score);
// A node of HitDetails::explanation.
aggregate::Value ExplanationOf(std::string line, std::vector<aggregate::Value> parts = {});

}  // namespace tessera::search
