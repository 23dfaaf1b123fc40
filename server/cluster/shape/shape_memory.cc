#include "server/cluster/shape/shape_memory.h"

#include <algorithm>

#include "server/base/clock.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/config/config.h"
#include "server/execution/eviction.h"
#include "server/memory/memory_meter.h"
#include "server/memory/tiering/tiering.h"
#include "server/replication/replication.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

// Search indexes and the allocator return memory a little after the keys have gone.
constexpr int64_t kMemoryReturnsWithinMs = 2000;
// The slots may have become smaller by then. A higher limit allows the next attempt at once.
constexpr int64_t kRetryAfterOverflowMs = 60'000;

uint64_t Minus(uint64_t a, uint64_t b) { return a - std::min(a, b); }

// The disk helps only until the keys alone fill the memory.
void AddDisk(const Tiering::Figures& disk, cluster::shape::Local& local) {
  const uint64_t memory = local.capacity_bytes, staying = Minus(local.data_bytes, disk.resident_bytes);
  local.data_bytes += disk.value_bytes;
  if (memory == 0) return;
  local.capacity_bytes += disk.capacity_bytes;
  if (staying <= memory / 2) return;  // too little for an estimate
  const double growth = static_cast<double>(memory) / static_cast<double>(staying);
  local.capacity_bytes =
      std::min(local.capacity_bytes, static_cast<uint64_t>(static_cast<double>(local.data_bytes) * growth));
}

}  // namespace

// The data is measured instead of counted, so that it includes search indexes and whatever else grows with the keys.
void ShapeMemory::Describe(cluster::shape::Local& local) const {
  const store::Keyspace& keyspace = services_.keyspace;
  const Backlog* backlog = services_.replication.backlog();
  const uint64_t overhead = services_.memory.startup_bytes() + (backlog != nullptr ? backlog->size() : 0);
  const uint64_t free_in_pages = Minus(keyspace.mapped_bytes(), keyspace.entry_bytes());
  local.data_bytes = std::max<uint64_t>(keyspace.entry_bytes() + keyspace.heap_bytes(),
                                        Minus(services_.eviction.Used(), overhead + free_in_pages));
  const uint64_t limit = EvictsForImports() ? 0 : services_.eviction.limit();
  if (limit != 0) local.capacity_bytes = std::max<uint64_t>(1, Minus(limit, overhead));
  if (services_.tiering != nullptr) AddDisk(services_.tiering->figures(), local);
  if (limit == 0) return;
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
