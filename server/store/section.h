// A part of the dataset that is not a key, such as the code of the function libraries. The store does not interpret
// the items. It keeps them for files and replicas, and FLUSHALL leaves them.
#pragma once

#include <cstdint>
#include <list>
#include <string>
#include <string_view>

namespace tessera::store {

inline constexpr std::string_view kFunctionsSection = "functions", kSearchIndexesSection = "search";

class Section {
 public:
  using Place = std::list<std::string>::const_iterator;

  const std::list<std::string>& items() const { return items_; }
  Place Add(std::string_view item) {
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
  }
  // The section's owner compares this count to notice that a file or a primary has replaced the items.
  uint64_t changes() const { return changes_; }
  // The same on all nodes that have the same items, in any order. 0 if there are none.
  uint64_t digest() const { return digest_; }

 private:
  static uint64_t DigestOf(std::string_view item);

  std::list<std::string> items_;
  uint64_t changes_ = 0, digest_ = 0;
};

}  // namespace tessera::store
