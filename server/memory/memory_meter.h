// Used memory: what INFO shows and what maxmemory limits. One definition for both: the bytes the allocator has handed
// out (values, clients, backlog, everything) and the keyspace's blocks, which do not come from the allocator.
//
// Asking the allocator for its total takes 0.1 ms, too long before each command. Estimate adds what this thread
// has allocated since; what other threads did is known after the next Measure. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/memory/memory_usage.h"
#include "server/store/keyspace.h"

namespace tessera {

class MemoryMeter {
 public:
  explicit MemoryMeter(const store::Keyspace& keyspace);

  size_t Measure();
  // The statistics of the allocator and the system, at most a millisecond old. Collecting them takes longer than all
  // the rest of INFO. It also renews the estimate.
  const MemoryUsage& RecentUsage();
  // Another thread runs the loop from now on, and calls this.
  void FollowThread() {
    thread_ = AllocationsOfThisThread();
    Measure();
  }
  size_t Estimate() {
    const int64_t since = static_cast<int64_t>(Known() - known_);
    const int64_t estimate = static_cast<int64_t>(measured_) + since;
    if (exact_ || --estimates_left_ > 0) [[likely]]
      return static_cast<size_t>(estimate < 0 ? 0 : estimate);
    return Measure();
  }
  // A running figure whose difference tells what happened since; it may start anywhere.
  uint64_t Known() const {
    return exact_ ? keyspace_.mapped_bytes() + *thread_.allocated - *thread_.freed
                  : keyspace_.entry_bytes() + keyspace_.heap_bytes() + keyspace_.retained_bytes();
  }
  // The same without what was freed. Freed pages may stay resident, so this bounds the growth of resident memory.
  uint64_t Allocated() { return exact_ ? keyspace_.mapped_bytes() + *thread_.allocated : Estimate(); }
  // Another thread has allocated these bytes, and this one will free them. The amount may have wrapped around.
  void AddFromOtherThread(size_t bytes) { known_ -= exact_ ? bytes : 0; }
  // Whether memory that another thread frees is still in the estimate, until it is measured.
  bool misses_other_threads() const { return exact_; }
  // What the server used before it held any data.
  size_t startup_bytes() const { return startup_; }
  void MarkStartup() {
    startup_ = Measure();
    script_startup_ = script_bytes_;
  }
  // The part of used memory that the Lua interpreters hold. They update it themselves.
  size_t& script_bytes() { return script_bytes_; }
  // How much the Lua interpreters have grown since startup. This never causes eviction: scripts have their own limit.
  size_t script_growth() const { return script_bytes_ > script_startup_ ? script_bytes_ - script_startup_ : 0; }

 private:
  size_t RestartEstimate(size_t allocated);

  const store::Keyspace& keyspace_;
  ThreadAllocations thread_;
  bool exact_;  // the allocator counts per thread; otherwise only the keyspace's own figures are known between measures
  int estimates_left_ = 0;
  size_t measured_ = 0;
  uint64_t known_ = 0;
  MemoryUsage usage_;
  int64_t usage_read_us_ = 0;
  size_t startup_ = 0;
  size_t script_bytes_ = 0, script_startup_ = 0;
};

}  // namespace tessera
