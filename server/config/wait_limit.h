// The limit of a request's wait for a lock, a migration or a silent connection. docs/reference/limits.md lists all
// waits.
#pragma once

#include <algorithm>
#include <cstdint>

namespace tessera {

// It covers the detection of a failure, and the failover after it.
inline int64_t WaitLimitMs(int64_t node_timeout_ms) {
  return 2 * std::clamp<int64_t>(node_timeout_ms, 5000, INT32_MAX);
}

}  // namespace tessera
