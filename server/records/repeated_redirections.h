// Counts the MOVED replies that a connection has already received for the same slot. A cluster client gets each one
// only once, even if it learns a single slot at a time. Loop thread.
#pragma once

#include <cstdint>
#include <vector>

#include "cluster/base/types.h"
#include "server/records/last_minute.h"

namespace tessera {

class RepeatedRedirections {
 public:
  // Each slot remembers only its first client, so the count is a lower bound.
  void Add(uint64_t client_id, uint16_t slot, int64_t now_s) {
    // A pipeline may have several requests for a slot before the client reads the first reply.
    constexpr uint32_t kLearningS = 2, kRememberedS = 300;
    if (first_by_slot_.empty()) first_by_slot_.resize(cluster::kSlotCount);
    const Redirection current{static_cast<uint32_t>(client_id), static_cast<uint32_t>(now_s)};
    Redirection& first = first_by_slot_[slot];
    if (first.client_id == 0 || current.time_s - first.time_s >= kRememberedS) first = current;
    if (first.client_id == current.client_id && current.time_s - first.time_s >= kLearningS) repeats_.Add(now_s, 1);
  }

  int64_t InLastMinute(int64_t now_s) const { return repeats_.Sum(now_s); }

 private:
  // The low bits are enough. The table counts towards maxmemory, so a full cache evicts keys for it.
  struct Redirection {
    uint32_t client_id = 0;
    uint32_t time_s = 0;
  };

  std::vector<Redirection> first_by_slot_;
  LastMinute repeats_;
};

}  // namespace tessera
