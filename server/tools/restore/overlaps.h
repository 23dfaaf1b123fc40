// Finds files that hold the same keys, such as two snapshots of one server. Restoring both would bring back old values
// and deleted keys.
//
// To bound the memory, it compares only the keys with the lowest hashes. Those are the same keys in every file.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "persistence/rdb/rdb_reader.h"
#include "server/tools/restore/sources.h"

namespace tessera::tools {

class Overlaps {
 public:
  // `file` is an index of the sources. Ignores the records that do not matter.
  void Add(size_t file, const persistence::RdbRecord& record);
  void Report(const std::vector<Source>& sources, Findings& findings) const;

 private:
  std::map<uint64_t, std::vector<size_t>> files_by_hash_;
  std::map<std::string, std::vector<size_t>> files_by_history_;  // by replication ID
};

}  // namespace tessera::tools
