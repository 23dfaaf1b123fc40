#include "server/memory/memory_meter.h"

#include "server/base/clock.h"

namespace tessera {
namespace {

// Without figures of the allocator, the estimate is renewed after this many uses.
constexpr int kEstimates = 64;

}  // namespace

MemoryMeter::MemoryMeter(const store::Keyspace& keyspace)
    : keyspace_(keyspace), thread_(AllocationsOfThisThread()), exact_(thread_.freed != nullptr) {
  MarkStartup();
}

size_t MemoryMeter::Measure() { return RestartEstimate(AllocatedBytes()); }

const MemoryUsage& MemoryMeter::RecentUsage() {
  constexpr int64_t kKeptUs = 1000;
  if (exact_ && MonotonicUs() - usage_read_us_ < kKeptUs) return usage_;
  usage_ = ReadMemoryUsage();
  usage_read_us_ = MonotonicUs();
  RestartEstimate(usage_.allocated);
  return usage_;
}

size_t MemoryMeter::RestartEstimate(size_t allocated) {
  estimates_left_ = kEstimates;
  measured_ = allocated + keyspace_.mapped_bytes();
  known_ = Known();
  return measured_;
}

}  // namespace tessera
