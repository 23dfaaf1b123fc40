// A query bound to the terms of an index. The cheapest branch of each intersection supplies the candidates, and each
// candidate is then checked against the whole plan.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "server/search/engine/distance_table.h"
#include "server/search/engine/index.h"
#include "server/search/engine/meter.h"
#include "server/search/engine/query.h"

namespace tessera::search {

struct PlanTerm {
  TermId id = 0;
  TextFields fields;
  double rarity = 0, bm25_rarity = 0;  // two forms of the inverse document frequency
  std::string text = {};               // only for HitDetails and FT.PROFILE
  size_t documents = 0;
};

struct PlanMeter {
  uint64_t CountOfTerm(size_t position) const { return position < term_counts.size() ? term_counts[position] : 0; }

  uint64_t checks = 0;
  Meter whole;  // counts the checks that have found a match; the time includes planning and the children
  std::vector<uint64_t> term_counts;
};

struct Plan {
  enum class Kind : uint8_t { kNothing, kAll, kWords, kTags, kNumeric, kGeo, kNear, kAnd, kOr, kNot, kOptional };
  Kind kind = Kind::kNothing;
  const QueryNode* node = nullptr;
  // The occurrences that are read in a document count against it. That limits time as well as the lists of positions.
  // The caller returns them after each document.
  ByteBudget* budget = nullptr;
  size_t estimate = 0;          // of the candidates
  std::vector<PlanTerm> terms;  // kWords and kTags: any of these, ordered by id
  double min = 0, max = 0;      // kNumeric, and the latitudes of kGeo; both included
  DistanceTable distances;      // kNear: the documents within a vector range
  int slop = -1;
  bool in_order = false;
  std::vector<Plan> children;
  std::unique_ptr<PlanMeter> meter;  // only for FT.PROFILE

  bool Matches(DocId id, const DocumentRecord& record) const;
  // The same with the meters. It goes on after the first alternative that matches, so that each has its count.
  bool MatchesMeasured(DocId id, const DocumentRecord& record) const;
  // The sorted positions of the words that match. Empty if this part of the query has no words.
  std::vector<uint32_t> Positions(DocId id, const DocumentRecord& record) const;
  // For kWords and kTags: visits each term that the document contains, until `visit` returns false.
  void ForEachTermIn(const DocumentRecord& record,
                     const std::function<bool(const PlanTerm&, std::span<const Occurrence>)>& visit) const;
};

// Whether a document has the term in one of these fields. Returns nothing if its first documents do not decide that.
std::optional<bool> OccursIn(const Index& index, TermId id, const TextFields& fields, size_t documents_max);

// A superset of the documents that match, each once.
class Candidates {
 public:
  // `id_limit` is that of the index when planning began. Later documents are left out.
  Candidates(const Plan& plan, const Index& index, DocId id_limit);
  explicit Candidates(std::vector<DocId> ids);
  bool Next(DocId& id);

 private:
  void Collect(const Plan& plan, const Index& index);
  void Add(DocId id);

  // Few candidates are a list, and many are a bitmap.
  std::vector<DocId> ids_;
  std::vector<uint64_t> bits_;
  DocId id_limit_ = 0;
  bool all_ = false;
  size_t next_ = 0;
};

}  // namespace tessera::search
