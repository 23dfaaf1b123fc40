// Measures the memory that maxmemory does not count, and carries out what memory/buffer_policy.h decides about it.
//
// The gates review the budget whenever the memory has grown a little, so that requests begin to wait in time. Holders
// are dropped only between loop iterations, when no command uses them. Owned by Parts; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "server/execution/services.h"
#include "server/memory/buffer_policy.h"
#include "server/memory/memory_meter.h"
#include "server/net/event_loop.h"

namespace tessera {

struct Footprint;
class Session;

class BufferBudget {
 public:
  // `list_holders` adds the replicas and the snapshots. `services` may still be under construction.
  BufferBudget(EventLoop& loop, const Services& services, std::function<void(BufferHolders&)> list_holders);

  // Whether maxmemory or a container's limit is known.
  bool is_on() const { return is_on_; }
  // Call it before a request, while is_on(). Returns true if any kind of request waits now.
  bool MayDelay() {
    if (meter_.Estimate() >= review_at_bytes_) [[unlikely]]
      Review();
    return delays_requests();
  }
  // The request then waits for Obstacle::Reason::kMemory.
  bool Delays(const Footprint& footprint) const;
  bool delays_writes() const { return decision_.writes_wait; }
  bool pauses_pipelines() const { return decision_.pauses_pipelines; }
  bool pauses_input() const { return decision_.pauses_input; }
  // Call it before a message is added to a large output. A primary's stream and the bus pass no gates.
  bool WillDrop(const Session& session);

  void EndIteration();
  void OptionsChanged();

  // For INFO. The budget is 0 if there is none.
  uint64_t UsedBytes() { return Measure().buffers; }
  uint64_t BudgetBytes() { return is_on_ ? BufferPolicy::Budget(Measure()) : 0; }

 private:
  bool delays_requests() const { return decision_.writes_wait || decision_.large_reads_wait; }
  BufferPolicy::Memory Measure();
  void ChargeSnapshots(BufferHolders& holders, BufferPolicy::Memory& memory);
  void Review();
  void Drop(const BufferHolder& holder);

  EventLoop& loop_;
  const config::Config& config_;
  const ContainerMemory& container_;
  store::Keyspace& keyspace_;
  MemoryMeter& meter_;
  Eviction& eviction_;
  Clients& clients_;
  const ServerState& server_state_;
  Tiering* const& tiering_;  // it is started later, if at all
  Stats& stats_;
  const std::function<void(BufferHolders&)> list_holders_;

  BufferPolicy policy_;
  BufferPolicy::Decision decision_;
  bool is_on_ = false;
  size_t review_at_bytes_ = 0;
  int64_t review_at_ms_ = 0;
  std::unique_ptr<EventLoop::Timer> wake_up_;  // while requests wait
};

}  // namespace tessera
