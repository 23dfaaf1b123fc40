// One random life of a cluster: it forms, suffers faults and operators for a while, then faults stop and it must heal
// within a bounded time. The seed decides the cluster's shape, its options, which kinds of trouble occur, and when.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "cluster/base/types.h"

namespace tessera::sim {

struct LifeResult {
  std::string violation;  // empty = none
  std::string shape;      // what the seed decided, in one line
  uint64_t trace_hash = 0;
  cluster::Millis lived_ms = 0;
  cluster::Millis heal_ms = 0;  // from the end of faults to agreement
  std::map<std::string, uint64_t> counters;
};

enum class Shape { kCluster, kAllVoters, kSpreadVoters, kGroup };

// `troubles`: bits of TroubleNamed, which the run has besides those that its seed draws.
LifeResult Live(uint64_t seed, bool trace, uint32_t troubles = 0, Shape shape = Shape::kCluster);
uint32_t TroubleNamed(std::string_view name);  // 0 if there is no such kind

}  // namespace tessera::sim
