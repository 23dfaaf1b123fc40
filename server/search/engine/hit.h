// A document that matches a query.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>
#include "server/search/engine/aggregate/value.h"

namespace tessera::search {

using DocId = uint32_t;

struct HitDetails {
  aggregate::Value explanation;  // for EXPLAINSCORE: a line, or a line and a list of the explanations of its parts
  aggregate::Value terms;        // for matched_terms(): a list, or null

  size_t MemoryBytes() const { return explanation.MemoryBytes() + terms.MemoryBytes(); }
};

struct Hit {
  DocId id = 0;
  std::string_view key;   // valid while the query's run exists
  uint64_t sequence = 0;  // grows with each document that is indexed; it breaks ties
  double score = 0;
  std::vector<double> distances;              // by Query::distance_names; NaN if the clause did not match
  std::shared_ptr<const HitDetails> details;  // if the query's options ask for them
};

}  // namespace tessera::search
