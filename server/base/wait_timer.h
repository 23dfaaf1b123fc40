// Measures for how long something has been waited for, by the ticks of the loop. A time in which the process did not
// run does not count: after a pause, the result may be ready and only not delivered yet.
#pragma once

#include <algorithm>
#include <cstdint>

namespace tessera {

class WaitTimer {
 public:
  // Call it every 100 ms.
  void Tick(int64_t now_ms, bool waiting) {
    constexpr int64_t kTickMsMax = 200;
    waited_ms_ = waiting && last_tick_ms_ != 0 ? waited_ms_ + std::min(now_ms - last_tick_ms_, kTickMsMax) : 0;
    last_tick_ms_ = waiting ? now_ms : 0;
  }
  // The wait has ended, or has made progress.
  void Reset() { waited_ms_ = last_tick_ms_ = 0; }
  int64_t waited_ms() const { return waited_ms_; }

 private:
  int64_t waited_ms_ = 0;
  int64_t last_tick_ms_ = 0;  // 0 unless the last tick found it waiting
};

}  // namespace tessera
