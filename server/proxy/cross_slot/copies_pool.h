// Each run on copies needs a keyspace and a stack, which take long to create. So they are used again.
// Owned by Proxy; loop thread.
#pragma once

#include <memory>
#include <unordered_map>
#include <vector>

#include "server/proxy/cross_slot/copies.h"

namespace tessera::proxy::cross_slot {

class CopiesPool {
 public:
  // Null if too many runs are paused. `owner` has the plan, and is kept alive until Return.
  Copies* Take(Services& services, std::shared_ptr<void> owner, std::weak_ptr<void> client);
  void Return(Copies& copies);
  // No command may be running during these.
  void Cron();
  void EndAll() { EndRuns(/*only_without_client=*/false); }

 private:
  struct Lent {
    std::unique_ptr<Copies> copies;
    std::shared_ptr<void> owner;
    std::weak_ptr<void> client;
  };

  void EndRuns(bool only_without_client);

  std::unordered_map<Copies*, Lent> lent_;
  std::vector<std::unique_ptr<Copies>> idle_;
  size_t unused_ = 0;  // of the idle ones, since the last run of Cron
};

}  // namespace tessera::proxy::cross_slot
