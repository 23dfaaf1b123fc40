// Finds the indexes that cover a key, with one lookup for each length that their prefixes have.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "server/search/indexes/live_index.h"

namespace tessera::search {

class PrefixTable {
 public:
  void Add(const std::shared_ptr<LiveIndex>& live) {
    for (const std::string& prefix : live->schema().prefixes) by_length_[prefix.size()][prefix].insert(live);
  }

  void Remove(const std::shared_ptr<LiveIndex>& live) {
    for (const std::string& prefix : live->schema().prefixes) {
      Prefixes& prefixes = by_length_[prefix.size()];
      prefixes[prefix].erase(live);
      if (prefixes[prefix].empty()) prefixes.erase(prefix);
      if (prefixes.empty()) by_length_.erase(prefix.size());
    }
  }

  // Visits an index once for each of its prefixes that the key has.
  template <typename Visit>
  void ForEachCovering(std::string_view key, const Visit& visit) const {
    for (const auto& [length, prefixes] : by_length_) {
      if (length > key.size()) return;
      if (const auto found = prefixes.find(key.substr(0, length)); found != prefixes.end())
        for (const std::shared_ptr<LiveIndex>& live : found->second) visit(live);
    }
  }

 private:
  using Prefixes = std::map<std::string, std::set<std::shared_ptr<LiveIndex>>, std::less<>>;
  std::map<size_t, Prefixes> by_length_;
};

}  // namespace tessera::search
