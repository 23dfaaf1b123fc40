#include "server/base/clock.h"

#include <ctime>
#include <fstream>

namespace tessera {
namespace {

int64_t Nanos(clockid_t clock) {
  timespec ts;
  clock_gettime(clock, &ts);
  return int64_t{ts.tv_sec} * 1'000'000'000 + ts.tv_nsec;
}

// The wall clock may jump at any moment. It is used for expiry, and for the times that users, peers and files get.
// Timeouts use the steady clock. Other nodes do not wait while this machine is suspended. CLOCK_BOOTTIME counts that
// time, and CLOCK_MONOTONIC does not.
int64_t SteadyNanos() { return Nanos(CLOCK_BOOTTIME); }

// It begins at the time of day, so that 0 is long ago, also on a machine that was started a moment ago.
const int64_t kAheadNanos = Nanos(CLOCK_REALTIME) - SteadyNanos();

}  // namespace

int64_t MonotonicUs() { return (kAheadNanos + SteadyNanos()) / 1000; }
int64_t UnixUs() { return Nanos(CLOCK_REALTIME) / 1000; }
int64_t ThreadUs() { return Nanos(CLOCK_THREAD_CPUTIME_ID) / 1000; }
Now ReadClock() { return {.unix_ms = Nanos(CLOCK_REALTIME) / 1'000'000, .mono_us = MonotonicUs()}; }

ProcessorWaits ReadProcessorWaits() {
  int64_t running_ns = 0, waiting_ns = 0, count = 0;
  std::ifstream("/proc/thread-self/schedstat") >> running_ns >> waiting_ns >> count;
  return {waiting_ns / 1000, count};
}

}  // namespace tessera
