// Limits how fast keys are saved and loaded. Tests can make each key take some microseconds (rdb-key-save-delay,
// key-load-delay). The work then waits between its slices, and the loop keeps running.
#pragma once

#include <cstdint>

#include "server/base/slice.h"
#include "server/config/config.h"

namespace tessera {

class KeyPace {
 public:
  explicit KeyPace(int64_t delay_us = 0) { Set(delay_us); }
  // 0: as fast as can be. Below: one microsecond for so many keys.
  void Set(int64_t delay_us) { delay_ns_ = delay_us >= 0 ? delay_us * 1000 : 1000 / -delay_us; }
  bool on() const { return delay_ns_ != 0; }
  void Count(uint64_t keys) { due_ns_ += delay_ns_ * static_cast<int64_t>(keys); }
  // For how long the next key has to wait.
  int64_t WaitUs(int64_t now_us);

 private:
  int64_t delay_ns_ = 0;
  int64_t due_ns_ = 0;  // monotonic, of the next key; 0: none was asked for yet
};

// When a slice of loading is over: after its time, after loading-process-events-interval-bytes, or because the
// next key has to wait.
class LoadPace {
 public:
  explicit LoadPace(const config::Config& config) : config_(config) {}
  void Begin(uint64_t offset);
  // To be asked before each record; `offset` of what is loaded.
  bool IsOver(uint64_t offset);
  void CountKey() { keys_.Count(1); }
  int64_t resting_us() const { return resting_us_; }  // 0: the next slice may begin at once

 private:
  bool IsUsedUp(uint64_t offset);

  const config::Config& config_;
  KeyPace keys_;
  uint64_t begin_ = 0;
  Slice slice_{0, 0};
  int64_t resting_us_ = 0;
  int64_t ended_thread_us_ = 0;  // of the slice before
  uint32_t asked_ = 0;
};

}  // namespace tessera
