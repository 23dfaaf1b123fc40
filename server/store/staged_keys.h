// A second set of databases, which a replica fills while its clients still read the first. They share the keyspace's
// memory, so they take its place without a copy. Keys may only be added. The keyspace must not be compacted meanwhile.
// Loop thread.
#pragma once

#include <map>
#include <memory>

#include "server/store/keyspace.h"

namespace tessera::store {

class StagedKeys {
 public:
  explicit StagedKeys(Keyspace& keyspace) : keyspace_(keyspace) {}
  // Keys that were not committed are freed in the background.
  ~StagedKeys();
  StagedKeys(const StagedKeys&) = delete;

  Database& db(int index);
  // Moves all keys into the keyspace, which must be empty.
  void Commit();

 private:
  Keyspace& keyspace_;
  std::map<int, std::unique_ptr<Database>> databases_;
};

}  // namespace tessera::store
