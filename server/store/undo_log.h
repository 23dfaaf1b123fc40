// Remembers what each key was before its first change, so that the changes can be taken back. That costs little for a
// large value: a clone shares its memory, and of a long string it saves only the bytes that a command has announced.
//
// It does not cover changes of a whole database or slot. A keyspace has at most one log at a time.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/store/disk_value.h"
#include "server/store/keyspace.h"

namespace tessera::store {

class UndoLog final : private ChangeObserver {
 public:
  explicit UndoLog(Keyspace& keyspace);
  ~UndoLog() override;
  UndoLog(const UndoLog&) = delete;

  // Observers see the old values come back as ordinary changes. The log records nothing afterwards.
  void Undo();
  // Undo then also restores the idle time or the frequency of the key.
  void SaveUsage(int db, std::string_view key);

 private:
  friend class Database;

  struct Saved {
    enum class Kind : uint8_t { kNoKey, kObject, kString, kRange, kOnDisk };

    Database* db;
    std::string key;
    Kind kind = Kind::kNoKey;
    Expiry expiry = Expiry::None();
    std::unique_ptr<Object> object = {};
    const HeapString* held = nullptr;  // a long string, instead of `bytes`
    std::string bytes = {};
    size_t offset = 0, old_length = 0;        // of kRange
    std::unique_ptr<DiskValue> records = {};  // of kOnDisk, whose `bytes` are the payload
    bool has_changed = false;                 // an edit may turn out to change nothing
  };

  void Save(Database& db, const KeyRef& key);
  void SaveRange(Database& db, const KeyRef& key, size_t offset, size_t length);
  Saved* FindWholeValue(const Database& db, const KeyRef& key);
  void OnChange(int db, uint16_t slot, std::string_view key, ChangeKind kind) override;
  // Returns false if the memory has run out.
  static bool Restore(Saved& saved);

  Keyspace& keyspace_;
  std::vector<Saved> saved_;
  std::unordered_multimap<uint64_t, size_t> whole_values_;  // indexes of `saved_`, by the hash of the key
  std::map<std::pair<int, std::string>, uint64_t> usages_;
  bool has_saved_next_change_ = false;
};

}  // namespace tessera::store
