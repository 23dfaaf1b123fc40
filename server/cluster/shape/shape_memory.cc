#include "server/cluster/shape/shape_memory.h"

#include <algorithm>

#include "server/base/clock.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/config/config.h"
#include "server/execution/eviction.h"
#include "server/replication/dataset_fill.h"

namespace tessera {
namespace {

// Search indexes and the allocator return memory a little after the keys have gone.
constexpr int64_t kMemoryReturnsWithinMs = 2000;
// The slots may have become smaller by then. A higher limit allows the next attempt at once.
constexpr int64_t kRetryAfterOverflowMs = 60'000;

// In `tessera-cluster run`, a node's share of the memory grows as slots arrive, up to about this. Otherwise it is 0.
uint64_t LargestShare(const config::Config& config) {
  const auto nodes = static_cast<uint64_t>(config.cluster_shards * (1 + config.cluster_replicas_per_shard));
  const bool is_changing = config.maxmemory_share.numerator != 1;  // the final shares are 1/nodes
  if (!is_changing || nodes == 0) return 0;
  return (config.whole_maxmemory != 0 ? config.whole_maxmemory / 4 * 5 : config.whole_memory_limit) / nodes;
}

}  // namespace

void ShapeMemory::Describe(cluster::shape::Local& local) const {
  const DatasetFill fill = MeasureFill(services_);
  local.data_bytes = fill.bytes;
  if (EvictsForImports()) return;
  local.capacity_bytes = fill.capacity_bytes;
  const uint64_t limit = services_.eviction.limit();
  if (limit == 0) return;
  // The plan checks the final size of the shards before it removes one.
  local.capacity_bytes += std::max(LargestShare(services_.config), limit) - limit;
  local.out_of_memory =
      overflow_ && limit <= overflow_->limit_bytes && local.now - overflow_->freed_ms < kRetryAfterOverflowMs;
}

// Clients fill all the memory that a cache is given, so it would never have room for more slots. In
// `tessera-cluster run`, its share of the memory grows with its slots.
bool ShapeMemory::EvictsForImports() const {
  return services_.config.proxy_port_shared && services_.eviction.IsEvicting(MonotonicUs());
}

bool ShapeMemory::FreeImports(int64_t now_ms) {
  if (EvictsForImports()) return false;
  if (services_.cluster->imports().FailForLackOfMemory()) overflow_ = {services_.eviction.limit(), now_ms};
  return overflow_ && now_ms - overflow_->freed_ms < kMemoryReturnsWithinMs;
}

}  // namespace tessera
