// FLUSHALL and FLUSHDB in a cluster. On a single server they drop all indexes and dictionaries. Here the other shards
// may still need those, so a flush only empties this node's indexes. Before it replies, it checks whether the other
// primaries are flushed too. If all are, it drops the definitions everywhere.
//
//   FT._VERSIONS node-id FLUSHED  ->  1 or 0
//   FT._VERSIONS - END-FLUSH      ->  OK after that check; for a flush in a transaction across shards, which cannot
//   wait
//
// A client that flushes all primaries, in turn or at once, therefore finds no definitions after the last reply: the
// node that flushes last sees all the others flushed. Loop thread.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <string_view>
#include <vector>

#include "server/execution/context.h"

namespace tessera::shards {
struct Change;
}

namespace tessera::search {

class Catalog;

inline constexpr std::string_view kIsFlushedQuestion = "FLUSHED", kEndFlushRequest = "END-FLUSH";

class Flushes {
 public:
  Flushes(store::Keyspace& keyspace, Catalog& catalog, shards::Shards& shards, shards::SharedCatalog& shared);
  ~Flushes();

  // Called before a command flushes database 0. Returns true if it has blocked the client and will reply.
  bool Begin(CommandContext& ctx);
  // The same result, after all shards have applied a flush.
  bool End(CommandContext& ctx);
  // Whether database 0 is empty, or has been flushed just now. Other clients may write during a series of flushes.
  bool IsFlushed() const;

 private:
  class Round;

  bool StartRound(CommandContext& ctx, std::vector<shards::Change> removals);
  std::vector<shards::Change> RemovalsOfAll() const;

  store::Keyspace& keyspace_;
  Catalog& catalog_;
  shards::Shards& shards_;
  shards::SharedCatalog& shared_;
  int64_t flushed_until_ms_ = 0;
  uint64_t flushed_versions_ = 0;  // a later change of the definitions ends the series
  std::list<Round> rounds_;        // they go on if their clients leave
};

}  // namespace tessera::search
