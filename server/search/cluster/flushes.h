// FLUSHALL and FLUSHDB in a cluster. On a single server they drop all indexes and dictionaries. Here the other shards
// may still need those, so a flush only empties this node's indexes. Before it replies, it checks whether the other
// primaries are flushed too. If all are, it drops the definitions everywhere.
//
// A client that flushes all primaries, in turn or at once, therefore finds no definitions after the last reply: the
// node that flushes last sees all the others flushed.
#pragma once

#include <cstdint>
#include <list>
#include <memory>

#include "server/execution/context.h"

namespace tessera::search {

class Flushes {
 public:
  explicit Flushes(Services& services);
  ~Flushes();

  // Called before a command flushes database 0. Returns true if it has blocked the client and will reply.
  bool Begin(CommandContext& ctx);
  // Whether database 0 is empty, or has been flushed just now. Other clients may write during a series of flushes.
  bool IsFlushed() const;

 private:
  class Round;

  Services& services_;
  int64_t flushed_until_ms_ = 0;
  uint64_t flushed_digest_ = 0;  // a later change of the definitions ends the series
  std::list<Round> rounds_;      // they go on if their clients leave
};

}  // namespace tessera::search
