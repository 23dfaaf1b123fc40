// A primary's dataset on its way in: "$<length>" or "$EOF:<mark>" and the bytes of an RDB file, kept in a file or in
// memory until all is there. It is skimmed as it arrives, so that what cannot be loaded here is known before anything
// of ours is given up for it, and mostly long before its end.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "persistence/files/file_system.h"
#include "persistence/rdb/rdb_reader.h"
#include "server/values/type_descriptor.h"

namespace tessera {

class ReceivedRdb {
 public:
  struct Options {
    std::string path;  // empty: in memory
    bool verify_checksum = true;
    int databases = 16;
    TypeList types;
  };
  ReceivedRdb(persistence::FileSystem& files, Options options);
  ~ReceivedRdb();  // removes the file, unless it was taken
  ReceivedRdb(const ReceivedRdb&) = delete;

  // The line before the bytes. False: error().
  bool Begin(std::string_view head);
  // Takes what is its own of `bytes`, and says how much that was. 0 when it failed: error().
  size_t Receive(std::string_view bytes);
  bool complete() const { return complete_; }
  const std::string& error() const { return error_; }
  // The error is in the RDB itself, so a retry would fail in the same way.
  bool unreadable() const { return unreadable_; }

  bool diskless() const { return !end_mark_.empty(); }  // at the primary
  const std::string& path() const { return options_.path; }
  bool in_memory() const { return path().empty(); }
  uint64_t total_bytes() const { return total_; }  // 0 when unknown (diskless)
  uint64_t bytes() const { return read_; }
  persistence::File& file() { return *file_; }
  // The caller keeps the file or removes it.
  std::unique_ptr<persistence::File> Take() { return std::move(file_); }

 private:
  bool Fail(std::string why);
  bool Refuse(const persistence::RdbError& why);
  bool Skim(std::string_view bytes);
  bool CheckRecord();

  persistence::FileSystem& files_;
  const Options options_;
  std::unique_ptr<persistence::File> file_;
  persistence::RdbReader reader_;
  bool read_to_end_ = false;
  std::string end_mark_;
  std::string tail_;  // the last bytes received, where the end mark will be
  uint64_t total_ = 0, read_ = 0;
  bool complete_ = false, unreadable_ = false;
  std::string error_;
};

}  // namespace tessera
