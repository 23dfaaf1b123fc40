// Puts a primary's dataset, which has arrived, in the place of ours, which has been emptied: in slices, while the loop
// answers LOADING. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "persistence/files/file_system.h"
#include "persistence/rdb/rdb_reader.h"
#include "server/durability/key_pace.h"
#include "server/durability/rdb_records.h"

namespace tessera {

namespace config {
class Options;
}
namespace store {
class Keyspace;
}

class RdbLoader {
 public:
  RdbLoader(config::Options& options, store::Keyspace& keyspace, persistence::File& rdb, int64_t now_s);

  // A few milliseconds of loading. False when done, or when it failed: error().
  bool Step(int64_t now_ms);
  bool resting() const { return pace_.resting_us() > 0; }  // the next step is for a later turn
  const std::string& error() const { return error_; }

  int stream_database() const { return stream_database_; }       // in which the stream behind the image goes on
  const std::string& slot_marks() const { return slot_marks_; }  // the open slots of a Valkey primary
  uint64_t keys_loaded() const { return keys_loaded_; }
  uint64_t bytes_loaded() const { return bytes_loaded_; }
  uint64_t saved_memory() const { return saved_memory_; }  // what the data took at the primary
  int64_t start_s() const { return start_s_; }             // unix

 private:
  const persistence::RdbReader* Read(ValueBuilder& values);
  bool Apply(LoadedRecord& record, int64_t now_ms);
  bool Refuse(const LoadedRecord& record, std::string_view why);

  store::Keyspace& keyspace_;
  const uint64_t rdb_bytes_;
  const int64_t start_s_;
  LoadPace pace_;
  std::string error_, slot_marks_;
  uint64_t offset_ = 0, bytes_loaded_ = 0, keys_loaded_ = 0, saved_memory_ = 0;
  int stream_database_ = 0;

  // What Read works with, on the thread of the records if they have one.
  persistence::File& rdb_;
  persistence::RdbReader reader_;
  std::string chunk_, read_error_;
  uint64_t read_ = 0;  // of the image
  RdbRecords records_;
};

}  // namespace tessera
