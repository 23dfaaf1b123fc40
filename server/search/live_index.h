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
  std::function<bool(std::string_view key, const Document& document)> filter;
  bool dropped = false;

  // The scan of the keys that existed before the definition.
  bool backfilling = false;
  uint32_t slot = 0;
  uint64_t cursor = 0, scanned = 0;

  uint64_t uses = 0;
  uint64_t failures = 0;
  std::string last_error, last_error_key;
  int64_t indexing_us = 0;
};

using Indexes = std::map<std::string, std::shared_ptr<LiveIndex>, std::less<>>;

}  // namespace tessera::search
