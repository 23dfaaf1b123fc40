// The current time. It is read once per command or loop iteration, and passed on. Nothing below the shell reads a
// clock.
#pragma once

#include <cstdint>

#include "server/base/processor/ticks.h"

namespace tessera {

struct Now {
  int64_t unix_ms = 0;  // wall clock: expiry, LRU
  int64_t mono_us = 0;  // steady: durations, timeouts

  int64_t unix_s() const { return unix_ms / 1000; }
  int64_t mono_ms() const { return mono_us / 1000; }
};

Now ReadClock();  // the system's clocks
int64_t MonotonicUs();
int64_t UnixUs();
// For how long this thread has had a processor. Takes a system call.
int64_t ThreadUs();
// For how long this thread has waited for a processor, and how often. Both are 0 if the kernel does not report them.
struct ProcessorWaits {
  int64_t us = 0, count = 0;
};
ProcessorWaits ReadProcessorWaits();

// MonotonicUs for callers that need it several times a microsecond. It reads the system's clock only after about a
// microsecond of processor ticks. That clock costs a tenth of a small command, and waits for all instructions in
// flight.
class ThriftyClock {
 public:
  int64_t NowUs() {
    const uint64_t ticks = processor::Ticks();
    if (ticks - read_at_ticks_ >= processor::TicksPerMicrosecond()) {
      read_at_ticks_ = ticks;
      read_us_ = MonotonicUs();
    }
    return read_us_;
  }

 private:
  uint64_t read_at_ticks_ = 0;
  int64_t read_us_ = 0;
};

}  // namespace tessera
