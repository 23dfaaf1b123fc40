// Puts the records of an RDB into the dataset. Files at startup, DEBUG RELOAD and full synchronisations all use it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/error.h"
#include "server/durability/key_pace.h"
#include "server/durability/rdb_records.h"
#include "server/store/staged_keys.h"

namespace tessera {

// An RDB has each key once, so a key that exists already means damage, unless the RDB is loaded over a dataset.
enum class PresentKeys : uint8_t { kRefuse, kReplace };

// What an RDB says about itself, and what came of loading it.
struct LoadedRdb {
  // Empty if the RDB names no history, or if more keys were dropped than a backlog could pass on.
  std::string replication_id;
  std::optional<int64_t> replication_offset;
  int stream_database = 0;    // selected at that offset
  std::string slot_marks;     // the open slots of a Valkey primary
  bool of_valkey = false;     // Valkey wrote it
  uint64_t saved_memory = 0;  // used by the server that wrote it
  // Why search indexes or dictionaries in the format of Redis were left out.
  std::string skipped_definitions;
  uint64_t keys_loaded = 0, keys_expired = 0;
  // The expired keys by database, if the history continues: its replicas need their deletion.
  std::vector<std::pair<int, std::string>> dropped;
};

class RdbApplier {
 public:
  RdbApplier(const config::Config& config, TypeList types, store::Keyspace& keyspace, LoadPace& pace,
             PresentKeys present)
      : config_(config), types_(types), keyspace_(keyspace), pace_(pace), present_(present) {}

  struct Source {
    std::string name;  // for the log
    uint64_t bytes = 0;
    // Keys that had expired at this time are dropped. With 0, all stay: a replica keeps them until its primary deletes
    // them, and the commands after an AOF base may need them.
    int64_t expired_at_ms = 0;
  };
  void Begin(Source source) { source_ = std::move(source); }
  // The error names the key and its offset, and gives advice.
  Error Apply(LoadedRecord& record, int64_t now_ms);
  // Releases the capacity that the RDB announced and did not use.
  void End();
  void LogKeys() const;

  // Holds the records beside the dataset from now on, which stays as it is.
  void BeginStaging() { staged_ = std::make_unique<store::StagedKeys>(keyspace_); }
  bool is_staging() const { return staged_ != nullptr; }
  // Moves them into the dataset, which the caller has emptied. Further records go there directly.
  void CommitStaged(int64_t now_ms);

  const LoadedRdb& loaded() const { return loaded_; }

 private:
  // A record that is no key: a function, a search index or a fact about the RDB.
  struct StagedMetadata {
    persistence::RdbRecord::Kind kind;
    std::string name, value;
  };

  store::Database& DatabaseOf(const LoadedRecord& record);
  void ApplyMetadata(const LoadedRecord& record, int64_t now_ms);
  void ApplyAux(const LoadedRecord& record, int64_t now_ms);
  void ApplyModuleAux(const LoadedRecord& record);
  Error ApplyEntry(LoadedRecord& record);
  void DropExpired(LoadedRecord& record);
  bool HasDatabase(const LoadedRecord& record) const;

  const config::Config& config_;
  const TypeList types_;
  store::Keyspace& keyspace_;
  LoadPace& pace_;
  const PresentKeys present_;
  Source source_;
  LoadedRdb loaded_;
  std::unique_ptr<store::StagedKeys> staged_;
  std::deque<StagedMetadata> staged_metadata_;
  int64_t dropped_bytes_ = 0;  // of the commands that will delete the dropped keys
};

}  // namespace tessera
