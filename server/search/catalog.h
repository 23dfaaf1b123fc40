// The indexes of a node. Their definitions are part of the dataset, in a store::Section. The indexes themselves are
// derived from the keys of database 0.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/search/engine/schema.h"
#include "server/search/live_index.h"
#include "server/store/section.h"

namespace tessera {
struct Services;
}

namespace tessera::search {

inline constexpr std::string_view kIndexesSection = "search";

class Indexer;

class Catalog {
 public:
  explicit Catalog(Services& services);
  ~Catalog();

  // Applies definitions that were loaded and writes that are not indexed yet. CatalogOf calls it.
  void Refresh();

  const Indexes& indexes() const { return indexes_; }
  // By name or alias. Null if there is none.
  std::shared_ptr<LiveIndex> Find(std::string_view name) const;

  // Creates the index or replaces its definition. The keys are scanned again unless only aliases have changed, or
  // `scan` is false. Neither function propagates anything. After an error nothing has changed.
  std::string Put(Schema schema, bool scan = true);
  void Drop(std::string_view name);
  // One slice of the scan, for a command that cannot wait for the background work.
  void Backfill(LiveIndex& live);

 private:
  std::string Install(Schema schema, bool scan);
  void Remove(std::string_view name);
  void ReadSection();
  void WriteSection();
  void DropAll();
  void EndIteration();

  Services& services_;
  store::Section& section_;
  store::Section& dictionaries_;  // a flush clears them with the indexes
  uint64_t section_changes_ = 0;  // when `indexes_` last agreed with the section
  Indexes indexes_;
  std::vector<std::string> unusable_;  // definitions that a newer version may have written; they are saved again
  std::unique_ptr<Indexer> indexer_;
};

// The node's catalog, up to date with every write so far.
Catalog& CatalogOf(Services& services);

}  // namespace tessera::search
