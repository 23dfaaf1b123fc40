// The indexes of a node. Their definitions are part of the dataset, in a store::Section. The indexes themselves are
// derived from the keys of database 0.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/search/engine/schema.h"
#include "server/search/indexes/live_index.h"
#include "server/store/section.h"

namespace tessera {
struct Services;
}

namespace tessera::search {

inline constexpr std::string_view kIndexesSection = store::kSearchIndexesSection;

class Indexer;

class Catalog {
 public:
  explicit Catalog(Services& services);
  ~Catalog();

  // Applies definitions that were loaded and writes that are not indexed yet. CatalogOf calls it. Returns true
  // if work may remain for later slices.
  bool Refresh();

  const Indexes& indexes() const { return indexes_; }
  // By name or alias. Null if there is none.
  std::shared_ptr<LiveIndex> Find(std::string_view name) const;

  // Creates the index or replaces its definition. The keys are scanned again unless only aliases have changed, or
  // `scan` is false. Neither function propagates anything. After an error nothing has changed.
  std::string Put(Schema schema, bool scan = true);
  void Drop(std::string_view name);
  // Works for one slice on what `live` lacks. Returns true if it agrees with the keys.
  bool BringUpToDate(LiveIndex& live);
  // The next flush of database 0 empties the indexes instead of dropping them, and keeps the dictionaries.
  void KeepDefinitionsAtFlush() { keeps_definitions_ = true; }
  bool has_definitions() const { return !indexes_.empty() || !dictionaries_.items().empty(); }
  void DropAll();

 private:
  std::string Install(Schema schema, bool scan);
  std::shared_ptr<LiveIndex> NewIndex(Schema schema) const;
  void Remove(std::string_view name);
  // Scans for one slice. Returns false if the scan has to wait for memory.
  bool Scan(LiveIndex& live);
  void ReadSection();
  void WriteSection();
  void EmptyAll(bool scan);
  void EndIteration();

  Services& services_;
  store::Section& section_;
  store::Section& dictionaries_;  // a flush clears them with the indexes
  uint64_t section_changes_ = 0;  // when `indexes_` last agreed with the section
  Indexes indexes_;
  std::vector<std::string> unusable_;  // definitions that a newer version may have written; they are saved again
  bool keeps_definitions_ = false;
  std::unique_ptr<Indexer> indexer_;
};

// The node's catalog, up to date with every write so far.
Catalog& CatalogOf(Services& services);

}  // namespace tessera::search
