// The distances of the documents within a vector range. A standard map of a million would take too long to free.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "server/base/id_table.h"
#include "server/search/engine/hit.h"

namespace tessera::search {

class DistanceTable {
 public:
  using Entries = std::vector<std::pair<DocId, double>>;

  const Entries& entries() const { return entries_; }
  void Reserve(size_t count) { entries_.reserve(count); }

  void Add(DocId id, double distance) {
    if (!places_) places_.emplace();
    places_->Insert(HashOf(id), static_cast<uint32_t>(entries_.size()));
    entries_.emplace_back(id, distance);
  }

  std::optional<double> Find(DocId id) const {
    if (!places_) return std::nullopt;
    const auto place = places_->Find(HashOf(id), [&](uint32_t at) { return entries_[at].first == id; });
    return place ? std::optional(entries_[*place].second) : std::nullopt;
  }

 private:
  static uint32_t HashOf(DocId id) { return static_cast<uint32_t>(id * uint64_t{0x9e3779b97f4a7c15} >> 32); }

  Entries entries_;
  std::optional<IdTable> places_;  // even an empty table allocates, and most plans need none
};

}  // namespace tessera::search
