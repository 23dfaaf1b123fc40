// Keeps workers out of an index while the loop changes it. Unlike a lock, it makes no thread wait. A worker that finds
// the gate closed ends its job, which wakes the loop. The loop tries again then.
#pragma once

#include <atomic>
#include <cstdint>
#include <thread>

namespace tessera::search {

class ReadGate {
 public:
  // For workers. Calls `read` unless the gate is closed. `read` must return soon after closed() becomes true.
  template <typename Read>
  void TryRead(const Read& read) {
    uint32_t state = state_;
    do {
      if ((state & kClosed) != 0) return;
    } while (!state_.compare_exchange_weak(state, state + 1));
    read();
    --state_;
  }
  bool closed() const { return (state_ & kClosed) != 0; }

  // For the loop. Returns true if no worker is reading. The gate stays closed in either case.
  bool Close() { return (state_ |= kClosed) == kClosed; }
  // For the rare change that cannot be put off: that of the definition.
  void CloseAndWait() {
    while (!Close()) std::this_thread::sleep_for(std::chrono::microseconds(20));
  }
  void Open() { state_ &= ~kClosed; }

 private:
  static constexpr uint32_t kClosed = 1U << 31;
  std::atomic<uint32_t> state_ = 0;  // the lower bits count the readers
};

}  // namespace tessera::search
