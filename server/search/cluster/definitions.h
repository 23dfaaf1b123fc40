// The versions of what the nodes of a cluster share: each index's definition, with its aliases and synonyms, and each
// word of a dictionary. The higher version wins. A removed entry keeps its version, so that a node that was down cannot
// bring it back. The versions are part of the dataset, in a store::Section.
//
// A command stamps its change with the time. Any other change gets the next higher version, so that
// it replaces only the version that the node had.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/execution/services.h"
#include "server/store/section.h"

namespace tessera::search {

class Definitions {
 public:
  struct Record {
    uint64_t version = 0;
    uint64_t hash = 0;  // of the body; 0 if the entry was removed
    store::Section::Place place;
    int64_t delete_documents_until_ms = 0;  // after FT.DROPINDEX DD; not saved
  };
  using Records = std::map<std::string, Record, std::less<>>;

  static constexpr char kIndexKind = 'i', kWordKind = 'w';  // the first byte of an entry's name

  explicit Definitions(Services& services);

  // Gives versions to the changes that no command has stamped. Returns the names of their entries.
  std::vector<std::string> Refresh();
  const Records& records() const { return records_; }
  // Equal on two nodes if their records are.
  uint64_t digest() const { return digest_; }
  // Identifies the current definition. 0 if there is no such index.
  uint64_t HashOfIndex(std::string_view name);

  // What other nodes need to create the entry. Empty if it does not exist.
  std::string BodyOf(std::string_view entry);
  // Records that the entry's current state has this version.
  Record& Stamp(std::string_view entry, uint64_t version);
  // The same for a change that a client has just made.
  Record& StampNow(std::string_view entry);
  void ForgetRemoved();

 private:
  void ReadSection();
  void ReadIndexes();
  uint64_t HashOf(std::string_view entry);
  std::vector<std::string> ChangedEntries();
  void Forget(Records::iterator record);

  Services& services_;
  store::Section& section_;
  const store::Section& catalog_section_;
  Records records_;
  uint64_t digest_ = 0, digest_without_removed_ = 0;
  std::map<std::string, uint64_t, std::less<>> index_hashes_;
  // As of the last look at each.
  uint64_t section_changes_ = 0, catalog_changes_ = 0, dictionaries_generation_ = 0;
  bool compare_indexes_ = false, compare_words_ = false;
};

}  // namespace tessera::search
