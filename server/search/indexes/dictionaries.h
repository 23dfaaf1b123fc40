// The dictionaries of FT.DICTADD. They are part of the dataset, in a store::Section with an item for each word.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/store/keyspace.h"

namespace tessera::search {

inline constexpr std::string_view kDictionariesSection = "search-dictionaries";

class Dictionaries {
 public:
  using Entries = std::map<std::string_view, store::Section::Place>;

  explicit Dictionaries(store::Keyspace& keyspace) : section_(keyspace.section(kDictionariesSection)) {}

  // An entry names a dictionary and one of its words.
  static std::string EntryFor(std::string_view dictionary, std::string_view word);
  // Returns whether anything has changed.
  bool Set(std::string_view entry, bool present);
  const Entries& entries();
  // In order. They are valid until the next change.
  std::vector<std::string_view> Words(std::string_view dictionary, std::string_view from = {}, size_t most = SIZE_MAX);
  // Counts how often a file, a primary or a flush has replaced all entries.
  uint64_t generation();

 private:
  void Refresh();

  store::Section& section_;
  uint64_t section_changes_ = 0, generation_ = 0;
  Entries entries_;  // the keys point into the section
};

}  // namespace tessera::search
