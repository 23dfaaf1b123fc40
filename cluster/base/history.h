// Replication IDs, as the cluster core sees them. Values only.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster {

// The first 64 bits of a replication ID; 0 for none.
using HistoryId = uint64_t;

// Names the contents of a copy.
struct HistoryPoint {
  HistoryId id = 0;
  ReplicationOffset offset = 0;
};

// Two histories have the same writes up to `offset` at least.
struct HistoryFork {
  Epoch epoch = 0;  // in which it was seen
  ReplicationOffset offset = 0;
  HistoryId id = 0, parent = 0;

  auto operator<=>(const HistoryFork&) const = default;
};

// The nodes of a synchronous shard exchange this (sync/lineage.h).
struct LineageReport {
  static constexpr size_t kForksMax = 32;

  HistoryPoint copy;  // the sender's
  // The sender has asked the receiver to take over only because it knows of no intact or longer copy.
  bool is_best_guess = false;
  std::vector<HistoryFork> forks;
};

}  // namespace tessera::cluster
