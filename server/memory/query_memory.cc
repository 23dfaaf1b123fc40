#include "server/memory/query_memory.h"

#include <algorithm>

#include "server/config/config.h"
#include "server/memory/memory_meter.h"

namespace tessera {

size_t QueryMemory::limit() const {
  constexpr size_t kLimitMin = size_t{32} << 20, kLimitMax = size_t{1} << 30;
  if (config_.query_memory_limit != 0) return static_cast<size_t>(config_.query_memory_limit);
  const size_t maxmemory = config_.maxmemory, usable = config_.memory_limit;
  const size_t wanted = maxmemory == 0 ? kLimitMax : std::clamp(maxmemory / 2, kLimitMin, kLimitMax);
  if (usable == 0) return wanted;
  // All queries together may hold twice the limit, and a reply is a copy of a query's results.
  const size_t used = meter_.Estimate();
  const size_t data = std::max(used - std::min(used, held()), std::min(maxmemory, usable / 5 * 4));
  return std::min(wanted, std::max((usable - std::min(usable, data)) / 4, usable / 32));
}

// The last measurement may include these bytes, which would now count as data and cause eviction.
void QueryMemory::OnLoanEnded(size_t bytes) {
  constexpr size_t kWorthMeasuringBytes = 256 << 10;
  if (bytes >= kWorthMeasuringBytes && (config_.maxmemory != 0 || config_.memory_limit != 0)) meter_.Measure();
}

}  // namespace tessera
