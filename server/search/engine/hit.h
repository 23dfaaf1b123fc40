// A document that matches a query.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace tessera::search {

using DocId = uint32_t;

struct Hit {
  DocId id = 0;
  std::string_view key;   // valid while the query's run exists
  uint64_t sequence = 0;  // grows with each document that is indexed; it breaks ties
  double score = 0;
  std::vector<double> distances;  // by Query::distance_names; NaN if the clause did not match
};

}  // namespace tessera::search
