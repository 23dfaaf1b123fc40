// The budget for the memory that maxmemory does not count: that of clients, replication, snapshots and queries. It
// decides which holders are dropped, and which requests wait. A pure function of sizes and of the time.
//
// Two limits apply:
// - Beyond maxmemory plus a quarter, the server is in no danger. It drops only holders that are stuck and have no limit
//   of their own. Only snapshots make writes wait, because they have no other limit.
// - Beyond the container's limit, the kernel would kill the server. There each kind of buffer makes the requests wait
//   that cause it to grow. If that does not help, its largest holder is dropped, unless that is a client that reads its
//   replies. Buffers that no wait can shrink may also use the container's reserve.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "server/base/buffer_holder.h"

namespace tessera {

// Makes requests wait while one kind of buffer is above its allowance, for a limited time.
class BufferBrake {
 public:
  enum class State : uint8_t { kOff, kOn, kFailed };  // kFailed: waiting does not help
  struct Level {
    uint64_t bytes = 0, progress = 0;
  };

  explicit BufferBrake(int64_t patience_ms) : patience_ms_(patience_ms) {}
  State Update(Level level, uint64_t allowance, int64_t now_ms);

 private:
  const int64_t patience_ms_;
  std::optional<Level> at_start_;  // while it is on
  int64_t start_ms_ = 0;
  uint64_t tolerated_bytes_ = 0;  // the last wait has left so many
};

class BufferPolicy {
 public:
  static constexpr uint64_t kNoLimit = UINT64_MAX / 4;
  static constexpr int64_t kStuckMs = 3000;
  static constexpr int64_t kWriteWaitMs = 1000, kReadWaitMs = kStuckMs + 500;

  // In bytes.
  struct Memory {
    uint64_t maxmemory = 0, container_limit = 0;  // 0: none
    uint64_t data = 0;
    uint64_t gaps = 0;                       // in the allocator's pages; they add a fifth to values of 20 KB
    uint64_t buffers = 0;                    // all other memory that requests can cause
    uint64_t replication = 0, retained = 0;  // parts of `buffers`; see Keyspace::retained_bytes
    uint64_t free_disk = kNoLimit;           // in tiering-dir, for the values that only snapshots hold
    uint64_t refused_writes = 0;             // so far, because the container was full
    uint64_t ceiling = 0;  // the used memory that the container has room for, as measured; 0 if unknown
  };
  struct Decision {
    BufferHolders dropped = {};
    bool writes_wait = false, large_reads_wait = false;
    bool pauses_pipelines = false;  // of the clients that have unread replies
    bool pauses_input = false;      // of the paused pipelines
  };

  // The lower of the two limits, for `Memory::buffers`.
  static uint64_t Budget(const Memory& memory);
  Decision Decide(const Memory& memory, BufferHolders all, int64_t now_ms);

 private:
  struct LastProgress {
    uint64_t bytes;
    int64_t at_ms;
  };

  bool KeepsRefusingWrites(uint64_t refused_writes, int64_t now_ms);
  void FollowProgress(const BufferHolders& holders, int64_t now_ms);
  bool IsStuck(const BufferHolder& holder, int64_t now_ms) const;

  std::map<std::string, LastProgress> progress_;  // by the holder's name
  BufferBrake snapshots_{kWriteWaitMs}, disk_{kWriteWaitMs}, replication_{kWriteWaitMs}, retained_{kWriteWaitMs};
  BufferBrake clients_{kReadWaitMs};
  uint64_t refused_writes_ = 0;
  int64_t first_refusal_ms_ = 0, last_refusal_ms_ = 0;
};

}  // namespace tessera
