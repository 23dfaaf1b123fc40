// Finds the compaction rules of time series that a cluster cannot keep, because their two keys are in different slots.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <tuple>

#include "cluster/base/hash_prefixes.h"
#include "persistence/rdb/rdb_reader.h"
#include "server/store/entry.h"

namespace tessera::tools {

// These functions ignore values that are not time series, and null.
class SplitRules {
 public:
  void Add(const cluster::HashPrefixes& prefixes, const persistence::RdbRecord& record, const store::Object* object);
  // Names the rules. Empty if there are none.
  std::string Objection() const;
  static bool AreIn(const cluster::HashPrefixes& prefixes, const persistence::RdbRecord& record,
                    const store::Object* object);
  // Otherwise such a rule would work only until one of its slots moves.
  static void RemoveFrom(const cluster::HashPrefixes& prefixes, const persistence::RdbRecord& record,
                         store::Object* object);

 private:
  using Link = std::tuple<uint32_t, std::string, std::string>;  // the database, the source and the destination
  // A rule exists only if both keys name each other.
  std::set<Link> named_by_sources_, named_by_destinations_;
};

}  // namespace tessera::tools
