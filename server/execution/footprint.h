// What a request touches. Migrations, locks and claims all decide from this whether the request must wait.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "server/clients/session.h"
#include "server/rows/command.h"
#include "server/store/keyspace.h"

namespace tessera {

enum class KeyAccess : uint8_t { kNone, kRead, kWrite };

// It refers to the arguments of the request.
struct Footprint {
  struct Key {
    enum class Kind : uint8_t { kData, kWatched, kShardChannel };

    Kind kind = Kind::kData;
    int db = 0;
    std::string_view name;
    uint16_t slot = 0;
    KeyAccess access = KeyAccess::kRead;
    bool may_lose_elements = false;
  };

  std::vector<Key> keys;
  KeyAccess all_keys = KeyAccess::kNone;  // DBSIZE, FLUSHALL; SCAN promises no snapshot, and does not count
  // A script may use keys that it does not name. Most wait only for the locks on their declared keys, and are undone
  // if they meet another. Otherwise each script would stop all transactions of the shard.
  KeyAccess script = KeyAccess::kNone, script_for_all_locks = KeyAccess::kNone;
  std::optional<uint16_t> assigned_slot;  // CLUSTER SETSLOT
  bool is_only_queued = false;            // in a transaction

  bool may_write_any_key() const { return all_keys == KeyAccess::kWrite || script == KeyAccess::kWrite; }
};

// Finds footprints without allocating for each request. A result is valid until the next call.
class FootprintFinder {
 public:
  using Argv = std::span<const std::string_view>;

  explicit FootprintFinder(const store::Keyspace& keyspace) : keyspace_(keyspace) {}

  // That of EXEC includes the queued commands and the watched keys.
  const Footprint& Of(const Session& session, const CommandRow& row, Argv argv);

 private:
  void Clear();
  void AddTransaction(const Session& session);
  void AddCommand(int db, const CommandRow& row, Argv argv);

  const store::Keyspace& keyspace_;
  Footprint footprint_;
  std::vector<KeyPosition> positions_;
};

}  // namespace tessera
