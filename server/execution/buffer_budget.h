// Measures the memory that maxmemory does not count, and carries out what memory/buffer_policy.h decides about it.
//
// The gates review the budget whenever a little memory has been allocated, so that requests begin to wait in time.
// Holders are dropped only between loop iterations, when no command uses them. Owned by Parts; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <unordered_set>

#include "server/execution/growth_ledger.h"
#include "server/execution/services.h"
#include "server/memory/buffer_policy.h"
#include "server/memory/charged_memory.h"
#include "server/memory/memory_meter.h"
#include "server/memory/request_claims.h"
#include "server/net/event_loop.h"

namespace tessera {

struct Footprint;
class Session;

class BufferBudget {
 public:
  // `list_holders` adds the replicas and the snapshots. `services` may still be under construction.
  BufferBudget(EventLoop& loop, const Services& services, std::function<void(BufferHolders&)> list_holders);

  // Whether requests must pass the budget. Without maxmemory and a container, that is only so near the machine's limit.
  bool is_on() const { return is_on_; }
  // The buffers take a good part of their room.
  bool is_near() const { return is_near_; }
  // The buffers take half of BudgetBytes().
  bool is_half_used() const { return is_half_used_; }
  // The buffers exceed BudgetBytes(), or writers still wait for memory. Readers are slowed long before any danger.
  bool is_in_danger() const { return is_over_budget_ || slowing_.writes || slowing_.messages; }
  // Call it before a request, while is_on(). Returns true if any kind of request may wait now.
  bool MayDelay() {
    if (meter_.Allocated() >= review_at_bytes_) [[unlikely]]
      Review();
    return slowing_.any();
  }
  // The request then waits for Obstacle::Reason::kMemory.
  bool Delays(const Session& session, const Footprint& footprint, size_t request_bytes);
  // The same for a long command, whose reply is known to be about so large.
  bool DelaysReply(uint64_t bytes);
  // Call it when a client's requests have run, so that the client is not charged for what follows.
  void EndRequests() { ledger_.Close(); }
  bool delays_writes() const { return slowing_.writes; }
  // A pipeline pauses with this much in unread replies. SIZE_MAX while memory is not short.
  size_t PipelineBytesMax() const;
  static constexpr size_t kPipelineBytesMin = 32 << 10;
  bool pauses_input() const { return slowing_.pauses_input; }
  // The container pays for unsent data in sockets, so they should take little.
  bool limits_sockets() const { return limits_sockets_; }
  // Call it before a large output grows. A primary's stream and the bus pass no gates.
  bool WillDrop(const Session& session);

  // Whether the socket of a client with a large incomplete request may be read. If not, the client is resumed or closed
  // later. See memory/request_claims.h.
  bool MayReceive(const Session& session, size_t received_bytes, size_t missing_bytes);
  void EndReceiving(const Session& session);
  // Whether another connection fits beside the TLS handshakes that are under way.
  bool HasRoomForConnection(size_t handshakes);

  void EndIteration();
  void OptionsChanged();

  uint64_t UsedBytes();
  // The size of the buffers at which danger begins, as of the last review.
  uint64_t BudgetBytes() const { return room_.safe; }

 private:
  BufferPolicy::Memory Measure(int64_t now_ms);
  size_t ConnectionBytes() const;
  BufferHolders ListHolders(BufferPolicy::Memory& memory, bool with_clients);
  void ChargeSnapshots(BufferHolders& holders, BufferPolicy::Memory& memory);
  void Review();
  void SetSlowing(const BufferPolicy::Slowing& slowing, int64_t now_ms);
  void SettleClaims(int64_t now_ms);
  void ScheduleReview(const BufferPolicy::Memory& memory, int64_t begin_us);
  bool MayHaveGrown() const;
  bool IsAtRest() const;
  size_t ReplyBytesMax(const Footprint& footprint) const;
  void DropLater(BufferHolder holder);
  void Drop(const BufferHolder& holder);

  EventLoop& loop_;
  const Services& services_;
  MemoryMeter& meter_;
  const std::function<void(BufferHolders&)> list_holders_;

  ChargedMemory charged_;
  BufferPolicy policy_;
  RequestClaims claims_;
  GrowthLedger ledger_;
  bool is_on_ = false, is_near_ = false, is_half_used_ = false, is_over_budget_ = false, limits_sockets_ = false;
  BufferPolicy::Room room_;
  BufferPolicy::Slowing slowing_;
  uint64_t connection_bytes_max_ = BufferPolicy::kNoLimit;
  BufferHolders to_drop_;
  std::unordered_set<uint64_t> clients_to_drop_;

  uint64_t review_at_bytes_ = 0;
  int64_t review_at_ms_ = 0;
  uint64_t review_at_sent_bytes_ = 0, review_at_received_bytes_ = 0;
  // A server is at rest while these are not reached, and no client sends or receives anything.
  int64_t rests_until_ms_ = 0;
  uint64_t rests_until_bytes_ = 0, reviewed_traffic_ = 0;
  uint32_t large_outputs_ = 0;  // calls of WillDrop
  uint64_t waiting_read_bytes_ = 0;
  int64_t delayed_read_ms_ = 0, delayed_ms_ = 0, released_ms_ = 0, warn_of_connections_at_ms_ = 0;
  std::unique_ptr<EventLoop::Timer> wake_up_;  // while requests wait
};

}  // namespace tessera
