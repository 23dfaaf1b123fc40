// An index together with the state of its upkeep.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "server/search/engine/index.h"

namespace tessera::search {

// Shared, because queries and cursors may outlast FT.DROPINDEX.
struct LiveIndex {
  explicit LiveIndex(Schema definition) : index(std::move(definition)) {}
  const Schema& schema() const { return index.schema(); }

  Index index;
  // The compiled FILTER of the definition, or empty.
  std::function<bool(std::string_view key, const Document& document, ByteBudget& budget)> filter;
  bool dropped = false;  // or replaced by an empty index

  // The scan of the keys that existed before the definition.
  bool backfilling = false;
  uint32_t slot = 0;
  uint64_t cursor = 0, scanned = 0;
  // A scan that a command has started pauses while the node has no memory left.
  bool scan_may_pause = false, scan_paused = false;
  int64_t scan_bytes = 0;  // by which the scan has raised the used memory

  // The progress of FT.DROPINDEX DD.
  struct Deletion {
    DocId next = 0, end = 0;
    int64_t last_slice_ms = 0;
    uint64_t version = 0;  // of the drop, if another node of the cluster has sent it
  } deletion;

  uint64_t uses = 0;
  uint64_t failures = 0;
  std::string last_error, last_error_key;
  int64_t indexing_us = 0;
};

using Indexes = std::map<std::string, std::shared_ptr<LiveIndex>, std::less<>>;

}  // namespace tessera::search
