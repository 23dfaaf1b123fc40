// tiering-dir: decides which values are on disk, and when. docs/internals/tiering.md has the design.
//
// Between requests, cold values move to the disk ("spill") until some memory is free below the limit. A command that
// finds the memory full spills what was added since the last one. A value that a command has read from the disk
// returns to the memory after that command. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "protocol/error.h"
#include "server/store/keyspace.h"

namespace tessera {

namespace config {
struct Config;
}
class EventLoop;

class Tiering {
 public:
  // Moving a value takes the loop about a millisecond for each megabyte.
  static constexpr size_t kValueBytesMin = 64, kValueBytesMax = 8 << 20;

  // Callbacks into the server.
  struct Server {
    std::function<size_t()> used_memory;     // as maxmemory counts it
    std::function<uint64_t()> memory_limit;  // 0: none
    std::function<bool()> is_loading;
    std::function<bool()> is_replica;
    std::function<bool()> cannot_pause;  // a load, a script or a transaction is running
    std::function<void()> keep_alive;    // called now and then while the loop waits for the disk
  };
  // Creates the file. The keyspace must be empty.
  static Error Start(EventLoop& loop, const config::Config& config, store::Keyspace& keyspace, Server server,
                     std::unique_ptr<Tiering>& started);
  virtual ~Tiering() = default;

  // Memory is above its limit by `excess`. Returns true if nothing should be evicted or refused for lack of memory.
  virtual bool Relieve(size_t excess) = 0;
  // Whether writes that need memory run, wait or fail.
  enum class Writes : uint8_t { kRun, kWait, kFail };
  static constexpr const char* kFailedWriteError = "IOERR The memory is full, and tiering-dir cannot be written";
  virtual Writes writes() const = 0;
  // Blocks the loop while writes must wait.
  virtual void AwaitWrites() = 0;
  // Keeps a value in memory until it changes or its slot is unlocked. Returns the error of the read, if any.
  virtual std::string_view Pin(int db, std::string_view key) = 0;
  // Call it in the moment between two locks of a slot.
  virtual void UnpinUnlocked() = 0;

  // The memory that spilling could still free.
  virtual uint64_t spillable_bytes() const = 0;
  // Pinned values and the results of reads, which cause no eviction.
  virtual size_t transient_bytes() const = 0;
  // Grows whenever a read or a write has ended.
  virtual uint64_t progress() const = 0;

  enum class Status : uint8_t { kOk, kFull, kFailing, kHanging };
  struct Figures {
    Status status;
    uint64_t values, value_bytes, capacity_bytes, file_bytes, buffer_bytes, damaged_records, resident_bytes;
    uint64_t reads, blocking_reads, read_bytes, fetched_values, stored_bytes, written_bytes, errors;
    uint64_t hot_bytes;  // see Capacity
    bool writes_fail;
    bool is_disk_ok() const { return status == Status::kOk || status == Status::kFull; }
    bool can_read_all() const { return is_disk_ok() && damaged_records == 0; }
  };
  virtual Figures figures() const = 0;

  // A mistake in the choice of tiering-dir, or nothing.
  virtual std::string_view warning() const = 0;

  // In a forked process that has closed its files. It can then read values, and writes nothing.
  virtual void AfterFork() = 0;
  virtual void RemoveFile() = 0;
};

}  // namespace tessera
