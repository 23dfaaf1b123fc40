// Replays the expirations of an idle server that shares its AOF (persistence/aof/aof_author.h).
//
// The other server may have renewed the key, field or member. The removal then waits until the idle server writes that
// key itself, because such a write assumes it. Otherwise it never happens.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "persistence/aof/aof_author.h"
#include "server/rows/command_table.h"
#include "server/store/keyspace.h"

namespace tessera {

class DeferredRemovals {
 public:
  using Argv = std::span<const std::string_view>;
  struct Removal {
    int db;
    std::vector<std::string> command;
  };
  struct Replay {
    std::vector<Removal> before = {};
    bool skips_command = false;
  };

  explicit DeferredRemovals(store::Keyspace& keyspace) : keyspace_(keyspace) {}

  // For each command that has an author.
  Replay BeforeCommand(const persistence::AofAuthor& author, const CommandRow& row, Argv argv, int db);

 private:
  // Returns the part of the removal that is due, and defers the rest.
  std::vector<Removal> Split(const persistence::AofAuthor& author, Argv argv, int db);

  store::Keyspace& keyspace_;
  std::multimap<std::tuple<int64_t, int, std::string>, Removal> deferred_;  // by author, database and key
};

}  // namespace tessera
