// What FT.PROFILE measures of one query on one node, and its description in the terms of Redis's iterators and result
// processors. The copies of a query share its profile. One thread at a time uses it.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/search/engine/aggregate/value.h"
#include "server/search/engine/meter.h"
#include "server/search/engine/query.h"

namespace tessera::search {

struct Plan;

struct Processor {
  std::string type;
  Meter meter;  // the rows that it has passed on, and its own time
};

struct QueryProfile {
  bool limited = false;     // LIMITED: a pattern gives only the number of its words
  bool times = true;        // see search-_print-profile-clock
  bool long_names = false;  // those of Redis 8.4, such as "Results processed" in place of "Counter"
  bool scores = false;
  int64_t start_us = 0, parsed_us = 0;
  std::string plan;  // as FT.EXPLAIN shows it

  Meter run = {};  // includes the scorer
  Meter scorer = {}, sorter = {}, loader = {};
  bool searched_vector_index = false, compared_candidates = false;  // the methods of a KNN query
  aggregate::Value iterators = {};                                  // missing until the run has ended
};

inline Meter* MeterOf(const Query& query, Meter QueryProfile::* meter) {
  return query.options.profile != nullptr ? &(*query.options.profile.*meter) : nullptr;
}

// The result counts against the query's budget.
aggregate::Value DescribeIterators(const Plan& plan, const Query& query);

// Index, and then Metrics Applier and Scorer if the run has used them.
std::vector<Processor> ProcessorsOfRun(const Query& query);

// These give maps. In them, a number is a time in milliseconds if IsTimeInProfile(its name), and otherwise a count.
aggregate::Value DescribeRun(const Query& query, const std::vector<Processor>& processors, std::string_view warning);
aggregate::Value DescribeMerge(const Query& query, const std::vector<Processor>& processors, std::string_view warning);
aggregate::Value DescribeSearchMerge(const QueryProfile& profile, int64_t received_us);
inline bool IsTimeInProfile(std::string_view name) { return name == "Time" || name.ends_with(" time"); }

}  // namespace tessera::search
