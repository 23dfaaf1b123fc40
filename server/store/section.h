// A part of the dataset that is not a key, such as the code of the function libraries. The store does not interpret
// the items. It keeps them for files and replicas, and FLUSHALL leaves them.
#pragma once

#include <cstdint>
#include <list>
#include <string>
#include <string_view>

namespace tessera::store {

inline constexpr std::string_view kFunctionsSection = "functions";

class Section {
 public:
  using Place = std::list<std::string>::const_iterator;

  const std::list<std::string>& items() const { return items_; }
  Place Add(std::string_view item) {
    ++changes_;
    return items_.emplace(items_.end(), item);
  }
  void Remove(Place place) {
    ++changes_;
    items_.erase(place);
  }
  void Clear() {
    ++changes_;
    items_.clear();
  }
  // The section's owner compares this count to notice that a file or a primary has replaced the items.
  uint64_t changes() const { return changes_; }

 private:
  std::list<std::string> items_;
  uint64_t changes_ = 0;
};

}  // namespace tessera::store
