// Applies what a data directory holds to the keyspace, in slices, so that the loop can answer LOADING meanwhile.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "persistence/aof/recovery.h"
#include "server/base/error.h"
#include "server/clients/session.h"
#include "server/durability/key_pace.h"
#include "server/durability/rdb_records.h"

namespace tessera {

namespace config {
struct Config;
}
namespace store {
class Keyspace;
}
class Dispatcher;

// An image has each key once: a key that comes twice is damage, unless the image is laid over a dataset.
enum class PresentKeys : uint8_t { kRefuse, kReplace };
// Of an RDB file. Those of an AOF base are kept in any case: the commands that follow may need them.
enum class ExpiredKeys : uint8_t { kKeep, kDrop };

class DatasetApplier {
 public:
  // `present`: what becomes of a key that exists when an RDB file brings it.
  DatasetApplier(persistence::FileSystem& files, persistence::RecoveryPlan plan,
                 const persistence::RecoveryOptions& options, const config::Config& config, store::Keyspace& keyspace,
                 Dispatcher& dispatcher, PresentKeys present, ExpiredKeys expired);

  // A few milliseconds of loading; false when done or failed (then error() says where and what to do).
  bool Step(int64_t now_ms);
  // For how long there is nothing to do, because a key has to wait (key-load-delay).
  int64_t resting_us() const { return pace_.resting_us(); }
  const std::string& error() const { return error_; }
  uint64_t total_bytes() const { return loader_.plan().bytes; }
  uint64_t loaded_bytes() const { return records_ ? bytes_before_image_ + file_offset_ : loader_.loaded_bytes(); }
  uint64_t keys_loaded() const { return keys_loaded_; }
  uint64_t keys_expired() const { return keys_expired_; }
  // The expired keys by database, if the history goes on and its replicas have to hear of them.
  const std::vector<std::pair<int, std::string>>& dropped() const { return dropped_; }
  // Where an RDB file stood in a replication history; empty when it does not say, or when more was dropped than a
  // backlog could tell.
  const std::string& replication_id() const { return replication_id_; }
  // Where the RDB file or the AOF ends in the replication stream, if it says.
  std::optional<int64_t> replication_offset() const {
    const bool rdb = loader_.plan().files.front().kind == persistence::RecoveryFile::Kind::kRdb;
    return rdb ? replication_offset_ : loader_.replication_offset();
  }
  int stream_database() const { return stream_database_; }
  uint64_t saved_memory() const { return saved_memory_; }  // what the data took where the RDB file was written

 private:
  void BeginFile();
  // False when the slice is over before the records are, or when one failed.
  bool ApplyRecords(int64_t now_ms);
  bool ApplyRecord(LoadedRecord& record, int64_t now_ms);
  const persistence::RecoveryFile& file() const { return loader_.plan().files[files_done_]; }
  bool ApplyCommand(int64_t now_ms);
  void TellProgress();
  void EndOfFile();
  void Dropped(const persistence::RdbRecord& record);

  persistence::DatasetLoader loader_;
  const config::Config& config_;
  store::Keyspace& keyspace_;
  Dispatcher& dispatcher_;
  Session session_;  // executes the AOF's commands
  const PresentKeys present_;
  const ExpiredKeys expired_;
  LoadPace pace_;
  std::string error_;
  std::string replication_id_;
  std::optional<int64_t> replication_offset_;
  int stream_database_ = 0;
  uint64_t saved_memory_ = 0;
  std::vector<std::pair<int, std::string>> dropped_;
  int64_t dropped_bytes_ = 0;  // of the commands that tell of them
  uint64_t keys_loaded_ = 0, keys_expired_ = 0, failed_commands_ = 0, passed_over_ = 0;
  size_t files_done_ = 0;
  int64_t file_started_us_;
  int progress_shown_ = 0;  // tenths
  uint64_t bytes_before_image_ = 0, image_offset_ = 0;
  uint64_t file_offset_ = 0;  // differs from image_offset_ if the file is compressed
  persistence::Loaded after_image_ = persistence::Loaded::kDone;
  std::optional<RdbRecords> records_;  // of the image that a file may begin with; they have the loader meanwhile
};

// The log's lines about an RDB image, in Redis's words.
void LogRdbHeader(const persistence::RdbRecord& aux, int64_t now_s);
void LogLoadedKeys(uint64_t loaded, uint64_t expired);

// After a kResizeDb record of a file of so many bytes: makes room for the keys that it announces.
void ExpectKeys(store::Keyspace& keyspace, const persistence::RdbRecord& record, uint64_t file_bytes);
// After the image: what was too much room is given back.
void ExpectNoMoreKeys(store::Keyspace& keyspace);

// Puts a kString or kValue into the keyspace. Returns why it cannot: out of memory, an unusable database number, value
// or key. An entry past its expiry is dropped when `drop_expired`; `expired` tells.
Error ApplyRdbEntry(store::Keyspace& keyspace, LoadedRecord& record, int64_t now_ms, bool drop_expired,
                    PresentKeys present, bool* expired);

}  // namespace tessera
