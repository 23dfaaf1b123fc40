// A part of the dataset that is not a key, such as the code of the function libraries. The store does not interpret
// the items. It keeps them for files and replicas, and FLUSHALL leaves them.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <string_view>
#include <utility>

namespace tessera::store {

inline constexpr std::string_view kFunctionsSection = "functions", kSearchIndexesSection = "search";

class Section {
 public:
  using Place = std::list<std::string>::const_iterator;

  const std::list<std::string>& items() const {
    if (source_) Fill();
    return items_;
  }
  Place Add(std::string_view item) {
    if (source_) Fill();
    ++changes_;
    digest_ += DigestOf(item);
    return items_.emplace(items_.end(), item);
  }
  void Remove(Place place) {
    ++changes_;
    digest_ -= DigestOf(*place);
    items_.erase(place);
  }
  void Clear() {
    ++changes_;
    digest_ = 0;
    items_.clear();
    source_ = nullptr;
  }
  // Replaces all items. `source` is called only when they are needed, so a series of changes encodes them once.
  void Replace(std::function<std::list<std::string>()> source) {
    Clear();
    source_ = std::move(source);
  }
  // The section's owner compares this count to notice that a file or a primary has replaced the items.
  uint64_t changes() const { return changes_; }
  // The same on all nodes that have the same items, in any order. 0 if there are none.
  uint64_t digest() const {
    if (source_) Fill();
    return digest_;
  }

 private:
  static uint64_t DigestOf(std::string_view item);
  void Fill() const;

  mutable std::function<std::list<std::string>()> source_;
  mutable std::list<std::string> items_;
  mutable uint64_t digest_ = 0;
  uint64_t changes_ = 0;
};

}  // namespace tessera::store
