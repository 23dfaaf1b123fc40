// The HNSW graphs of all indexes in RDB files, so that a restart or a new replica need not build them again.
//
//   chunk = name of the graph:8, a chunk of vectors/stored_links.h
//
// The name is a hash of this format's version, the index's name and the field's definition. Chunks with an unknown name
// are dropped. Loop thread.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/search/indexes/live_index.h"
#include "server/store/derived_data.h"

namespace tessera::search {

class StoredGraphs final : public store::DerivedData {
 public:
  explicit StoredGraphs(const Indexes& indexes) : indexes_(indexes) {}

  Chunks Save() override;
  void Load(std::string_view chunk) override;

  bool has_loaded() const { return !loaded_.empty(); }
  // Gives the loaded graphs to the indexes whose scan has not begun, and drops the others.
  void HandOut();
  void Clear() { loaded_.clear(); }

 private:
  const Indexes& indexes_;
  std::map<std::string, std::shared_ptr<std::vector<std::string>>> loaded_;
};

}  // namespace tessera::search
