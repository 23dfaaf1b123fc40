// Measures the waits of clients by looking at all of them several times a second. So a request pays nothing for it, and
// a wait is seen before it ends. Loop thread.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "server/records/client_waits.h"

namespace tessera {

class Session;
struct Services;

// Nothing if the client does not wait.
std::optional<ClientWaits::Cause> CauseOfWait(const Services& services, const Session& session);

class WaitSampler {
 public:
  // Every 100 ms.
  void Cron(const Services& services, int64_t now_us);

 private:
  struct Waiter {
    uint64_t id, progress;
    int64_t waited_us;
  };

  void Sample(const Services& services, int64_t now_s, int64_t interval_us);

  std::vector<Waiter> waiters_;  // of the last sample, by ID
  int64_t runs_since_sample_ = 0;
  uint64_t commands_ = 0, output_bytes_ = 0;  // of the node, at the last sample
};

}  // namespace tessera
