// Keeps resident memory close to used memory. It measures the waste, runs compaction passes in short slices between
// requests, and has the allocator return its free pages. compaction_policy.h decides when and how hard. Loop thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>

#include "server/memory/compaction_policy.h"

namespace tessera {

namespace store {
class CompactionPass;
class Keyspace;
}  // namespace store
struct ContainerMemory;
class LatencyMonitor;
class LazyFree;
class MemoryMeter;
struct Stats;

class Compaction {
 public:
  Compaction(const config::Config& config, store::Keyspace& keyspace, MemoryMeter& meter, LazyFree& lazy_free,
             const ContainerMemory& container, Stats& stats, LatencyMonitor& latency);
  ~Compaction();
  Compaction(const Compaction&) = delete;

  // Once per loop iteration, outside of commands. True while the loop should not sleep.
  bool Step(int64_t now_us) {
    relief_spent_us_ = 0;
    if (now_us >= next_check_us_) Check(now_us);
    return pass_ != nullptr && RunSlice();
  }
  // Before a command, when the container is full: compacts at once, so that the write need not be refused. False if
  // the time for this is used up in this loop iteration.
  bool Relieve();

  bool enabled() const { return config_.memory_compaction || config_.activedefrag; }
  // See MemoryCeiling; 0 while compaction is off.
  uint64_t ceiling() const { return ceiling_; }
  MemoryPressure pressure() const { return pressure_; }
  // The share of the time that the running pass may take; 0 if none runs.
  int64_t running_percent() const { return pass_ != nullptr ? percent_ : 0; }
  int64_t running_us(int64_t now_us) const { return pass_ != nullptr ? std::max<int64_t>(now_us - started_us_, 0) : 0; }
  // Waste that the last pass could not free.
  uint64_t stuck_bytes() const { return stuck_; }
  // The other waste, as of the last check.
  uint64_t freeable_bytes() const { return freeable_; }

 private:
  void Check(int64_t now_us);
  MemoryState Measure(int64_t now_us);
  void ReleaseUnusedPages(const MemoryState& state, int64_t now_us);
  // The free pages that are still resident in the allocators whose blocks a pass can move to new pages.
  uint64_t UnusedBytes() const;
  // Returns false when the pass is complete.
  bool StepInContainer();
  void StartPass(const MemoryState& state, int64_t now_us);
  bool RunSlice();
  // Returns the time at its end.
  int64_t RunPass(int64_t begin_us, int64_t length_us);
  void FinishPass(int64_t now_us);
  void DropPass(int64_t now_us);

  const config::Config& config_;
  store::Keyspace& keyspace_;
  MemoryMeter& meter_;
  LazyFree& lazy_free_;
  const ContainerMemory& container_;
  Stats& stats_;
  LatencyMonitor& latency_;

  int64_t next_check_us_ = 0;
  MemoryPressure pressure_ = MemoryPressure::kNone;
  uint64_t ceiling_ = 0, freeable_ = 0;
  int64_t relief_spent_us_ = 0;
  int64_t unused_since_us_ = 0;  // since when the allocator holds too many free pages; 0: it does not

  uint64_t container_free_bytes_ = 0;  // at the last check
  uint64_t emptied_bytes_ = 0;         // by the pass since the last check, and not returned yet

  std::unique_ptr<store::CompactionPass> pass_;
  uint64_t waste_at_start_ = 0, used_at_start_ = 0;
  int64_t started_us_ = 0;
  int64_t percent_ = 0;
  int64_t due_us_ = 0;          // the pass has used its share of the time up to then
  int64_t awake_since_us_ = 0;  // the end of the last slice; 0 if the loop may have slept since

  // After a pass that freed little, the next one waits for new waste, or until `retry_us_`.
  uint64_t stuck_ = 0;
  int64_t retry_us_ = 0;
  int64_t retry_delay_us_ = 0;
};

}  // namespace tessera
