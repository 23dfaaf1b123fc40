// Finds the keys that a command of a replication stream reads and writes.
#pragma once

#include <string>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "protocol/ascii.h"
#include "server/all_types.h"
#include "server/tools/feed/batch.h"
#include "server/tools/restore/key_encoder.h"

namespace tessera::tools {

inline bool DeletesKeys(std::string_view command_name) {
  return protocol::EqualsIgnoreCase(command_name, "DEL") || protocol::EqualsIgnoreCase(command_name, "UNLINK");
}

struct KeyUse {
  // Unique across databases.
  std::string Name() const { return std::to_string(db).append(" ").append(key); }

  int db;
  std::string_view key;
  size_t index;  // of the argument
  bool is_written;
  bool is_input;  // other keys may get their values from it
};

// SORT puts each element between the prefix and the suffix.
struct KeyPattern {
  std::string_view prefix() const { return text.substr(0, text.find('*')); }
  std::string_view suffix() const;  // without the field of a hash

  std::string_view text;
  size_t index;  // of the argument
};

// The results are valid until the next call.
class CommandKeys {
 public:
  // Both return false if the command is unknown or malformed.
  bool Parse(int db, const Words& command);
  bool Parse(const Change& change) { return change.Arguments(argv) && Parse(change.db, argv); }

  // The slot of all keys, or copy::kSeveralSlots.
  uint16_t Slot(const cluster::HashPrefixes& prefixes) const;
  // Commands for one key each, if together they have the same effect.
  std::vector<Words> Split() const;

  Words argv;
  const CommandRow* row = nullptr;
  std::vector<KeyUse> keys;
  std::vector<KeyPattern> patterns;  // of the keys that it uses without naming them, as SORT BY and SWAPDB do
  size_t db_argument = 0;            // the index of the one that names the second key's database, or 0

 private:
  const CommandTable table_ = AllCommands();
  std::vector<KeyPosition> positions_;
};

}  // namespace tessera::tools
