#include "server/execution/buffer_budget.h"

#include <algorithm>
#include <utility>

#include "server/clients/client_buffers.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/config/config.h"
#include "server/execution/eviction.h"
#include "server/execution/footprint.h"
#include "server/execution/offload/work.h"
#include "server/execution/server_state.h"
#include "server/memory/compaction.h"
#include "server/memory/tiering/tiering.h"
#include "server/net/tls_memory.h"
#include "server/records/activity_log.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/store/compressed_values.h"

namespace tessera {
namespace {

constexpr size_t kGrowthPerReviewMin = 512 << 10;
constexpr int64_t kReviewMs = 90, kUrgentReviewMs = 5;  // the cron wakes an idle loop every 100 ms
// Waiting requests pass the gates again this often, because their allowance changes.
constexpr int64_t kGateRetryMs = 50, kStillWaitsMs = 10 * kGateRetryMs;
constexpr size_t kLargeReadBytesMin = 16 << 10;
constexpr size_t kPlainConnectionBytes = 2 << 10, kHandshakeBytes = 64 << 10;
constexpr BufferPolicy::Slowing kAllWait = {.writes = true, .messages = true, .replies = true};

uint64_t Beyond(uint64_t bytes, uint64_t level) { return bytes - std::min(bytes, level); }
uint64_t Traffic(const Stats& stats) { return stats.net_input_bytes + stats.net_output_bytes; }

}  // namespace

BufferBudget::BufferBudget(EventLoop& loop, const Services& services, std::function<void(BufferHolders&)> list_holders)
    : loop_(loop),
      services_(services),
      meter_(services.memory),
      list_holders_(std::move(list_holders)),
      ledger_(services) {}

void BufferBudget::OptionsChanged() { Review(); }

// ---- requests

bool BufferBudget::Delays(const Session& session, const Footprint& footprint, size_t request_bytes) {
  ledger_.Close();
  if (footprint.is_only_queued) return false;
  const bool may_add = footprint.flags.may_propagate && (slowing_.writes || slowing_.messages);
  const uint64_t growth = ledger_.GrowthBy(session.id) + (slowing_.writes ? request_bytes : 0);
  if (may_add && growth >= slowing_.allowance) {
    delayed_ms_ = MonotonicUs() / 1000;
    return true;
  }
  if (slowing_.replies && DelaysReply(ReplyBytesMax(footprint))) return true;
  if (may_add) ledger_.Open(session.id, {.writes = slowing_.writes, .messages = slowing_.messages});
  return false;
}

bool BufferBudget::DelaysReply(uint64_t bytes) {
  if (!slowing_.replies || bytes <= std::max<uint64_t>(slowing_.read_bytes_max, kLargeReadBytesMin)) return false;
  waiting_read_bytes_ = std::max(waiting_read_bytes_, bytes);
  delayed_read_ms_ = MonotonicUs() / 1000;
  return true;
}

// A reply is built as a whole, and only the size of its keys is known beforehand.
size_t BufferBudget::ReplyBytesMax(const Footprint& footprint) const {
  if ((footprint.flags.of_all & kWrite) != 0) return 0;
  // MGET counts as fast too, but it copies all its values.
  const bool has_many_keys = footprint.keys.size() > 1 && !footprint.flags.is_transaction;
  if ((footprint.flags.of_all & kFast) != 0 && !has_many_keys) return 0;
  store::Keyspace& keyspace = services_.keyspace;
  if (footprint.all_keys == KeyAccess::kRead) return keyspace.entry_bytes();
  size_t bytes = 0;
  for (const Footprint::Key& key : footprint.keys) {
    if (!key.reads_value || key.db >= keyspace.database_count()) continue;
    if (const store::EntryRef entry = keyspace.db(key.db).Peek(key.name))
      bytes += store::CompressedValues::OriginalBytesOf(entry);
  }
  // A read of one key may want a small part of it. If it wants more than this, it waits as a long command.
  const auto threshold = static_cast<size_t>(services_.config.long_command_threshold) / kThresholdPartIfScarce;
  const bool may_be_long = footprint.keys.size() == 1 && !footprint.flags.is_transaction;
  return may_be_long ? std::min(bytes, threshold) : bytes;
}

size_t BufferBudget::PipelineBytesMax() const {
  return slowing_.replies ? std::max<uint64_t>(slowing_.pipeline_bytes_max, kPipelineBytesMin) : SIZE_MAX;
}

bool BufferBudget::WillDrop(const Session& session) {
  if (!is_on_) return false;
  // Output that fills a chunk becomes resident without an allocation.
  constexpr uint32_t kOutputsPerClockReading = 256;
  if (++large_outputs_ % kOutputsPerClockReading == 0 && MonotonicUs() / 1000 >= review_at_ms_) review_at_bytes_ = 0;
  MayDelay();
  return !clients_to_drop_.empty() && clients_to_drop_.contains(session.id);
}

bool BufferBudget::MayReceive(const Session& session, size_t received_bytes, size_t missing_bytes) {
  if (clients_to_drop_.contains(session.id)) return false;
  if (claims_.IsWaiting(session.id)) return false;
  MayDelay();
  // The request is still in its buffer when it is copied to the keyspace, the stream, and each reader of the stream.
  const size_t readers = size_t{services_.config.appendonly} + size_t{services_.server_state.has_backlog()};
  const size_t copies = readers == 0 ? 1 : 2 + readers;
  const uint64_t bytes = missing_bytes + copies * (received_bytes + missing_bytes);
  if (claims_.Claim(session.id, received_bytes, bytes, MonotonicUs() / 1000)) return true;
  ++services_.stats.buffer_waits;
  review_at_ms_ = 0;
  return false;
}

void BufferBudget::EndReceiving(const Session& session) {
  claims_.Release(session.id);
  if (claims_.has_waiting()) review_at_ms_ = 0;
}

size_t BufferBudget::ConnectionBytes() const {
  return TlsMemoryBytes() + services_.clients.size() * kPlainConnectionBytes;
}

bool BufferBudget::HasRoomForConnection(size_t handshakes) {
  constexpr int64_t kWarnEveryMs = 60'000;
  if (ConnectionBytes() + handshakes * kHandshakeBytes < connection_bytes_max_) return true;
  if (const int64_t now_ms = loop_.now().mono_ms(); now_ms >= warn_of_connections_at_ms_) {
    warn_of_connections_at_ms_ = now_ms + kWarnEveryMs;
    log::Warning("The memory has no room for more than {} connections, so new ones are treated as beyond maxclients",
                 services_.clients.size() + handshakes);
  }
  return false;
}

// ---- reviews

uint64_t BufferBudget::UsedBytes() {
  const Eviction::Usage usage = services_.eviction.DivideUsedMemory();
  const size_t flushed = services_.keyspace.has_snapshots() ? services_.keyspace.doomed_bytes() : 0;
  return usage.other + usage.snapshots + flushed;
}

BufferPolicy::Memory BufferBudget::Measure(int64_t now_ms) {
  store::Keyspace& keyspace = services_.keyspace;
  const Eviction::Usage usage = services_.eviction.DivideUsedMemory();
  const size_t snapshots = usage.snapshots + (keyspace.has_snapshots() ? keyspace.doomed_bytes() : 0);
  const auto read = [&] { return charged_.Read(services_.container_memory, services_.config.container_share, now_ms); };
  const ChargedMemory::Reading kernel = read();
  if (now_ms - delayed_read_ms_ >= kStillWaitsMs) waiting_read_bytes_ = 0;
  BufferPolicy::Memory memory = {
      .limit = kernel.limit,
      .charged = kernel.charged,
      .gaps = services_.compaction.freeable_bytes(),
      .maxmemory = services_.config.maxmemory,
      .data = usage.data,
      .cache_limit = services_.eviction.CanEvict() ? services_.eviction.limit() : 0,
      .buffers = usage.other + snapshots + kernel.sockets,
      .from_writes = snapshots + services_.server_state.bytes_to_propagate() + keyspace.retained_bytes(),
      .connections = ConnectionBytes(),
      .sockets = kernel.sockets,
      .waiting_read = waiting_read_bytes_,
      .announced = claims_.LargestBytes(),
      .has_waiting_requests = now_ms - delayed_ms_ < kStillWaitsMs};
  // Free pages that the allocators keep are no danger.
  if (memory.buffers + memory.announced > BufferPolicy::RoomOf(memory).safe || claims_.has_waiting()) {
    keyspace.ReleasePages();
    ReleaseUnusedMemory();
    memory.charged = read().charged;
  }
  return memory;
}

BufferHolders BufferBudget::ListHolders(BufferPolicy::Memory& memory, bool with_clients) {
  BufferHolders holders;
  list_holders_(holders);
  ChargeSnapshots(holders, memory);
  if (!with_clients) return holders;
  const SharedClientMemory shared = {.messages = services_.pubsub.shared_bytes(), .counts_sockets = limits_sockets_};
  ListClientBuffers(services_.config, services_.clients, shared, holders);
  for (BufferHolder& holder : holders) holder.may_be_stuck &= !claims_.IsWaiting(holder.client_id);
  return holders;
}

// The old versions of values and the flushed keys are known only for all snapshots together.
void BufferBudget::ChargeSnapshots(BufferHolders& holders, BufferPolicy::Memory& memory) {
  const store::Keyspace& keyspace = services_.keyspace;
  const auto count =
      static_cast<uint64_t>(std::ranges::count(holders, BufferHolder::Kind::kSnapshot, &BufferHolder::kind));
  if (count == 0 || !keyspace.has_snapshots()) return;
  const size_t old_versions =
      services_.eviction.DivideUsedMemory().snapshots - keyspace.held_by_snapshots().copies + keyspace.retained_bytes();
  uint64_t flushed_on_disk = 0;
  if (services_.tiering != nullptr) {
    const Tiering::Figures disk = services_.tiering->figures();
    const uint64_t flushed_keys = keyspace.doomed_keys();
    flushed_on_disk = disk.value_bytes / (flushed_keys + keyspace.size() + 1) * flushed_keys;
    const uint64_t used = std::min(disk.value_bytes - flushed_on_disk, disk.capacity_bytes);
    memory.free_disk = std::max(disk.capacity_bytes - used, disk.capacity_bytes / 16);
  }
  for (BufferHolder& holder : holders) {
    if (holder.kind != BufferHolder::Kind::kSnapshot) continue;
    holder.bytes += std::min<uint64_t>(holder.shared_bytes, old_versions) + keyspace.doomed_bytes() / count;
    holder.disk_bytes += flushed_on_disk / count;
  }
}

[[gnu::noinline]] void BufferBudget::Review() {
  const int64_t begin_us = MonotonicUs(), now_ms = begin_us / 1000;
  BufferPolicy::Memory memory = Measure(now_ms);
  // There may be thousands of clients, so they are listed only when it can matter.
  is_near_ = memory.buffers + memory.announced > BufferPolicy::HarmlessBytes(memory);
  is_on_ = is_near_ || services_.config.maxmemory != 0 || services_.container_memory.limit_bytes != 0;
  const uint64_t budget = BufferPolicy::RoomOf(memory).safe;
  is_half_used_ = memory.buffers > budget / 2;
  is_over_budget_ = memory.buffers > budget;
  limits_sockets_ = memory.sockets != 0 && is_half_used_;
  BufferHolders holders = is_on_ ? ListHolders(memory, is_near_) : BufferHolders();
  for (const BufferHolder& holder : to_drop_) memory.dropped += holder.bytes;
  std::erase_if(holders, [this](const BufferHolder& holder) {
    return holder.client_id != 0 ? clients_to_drop_.contains(holder.client_id)
                                 : std::ranges::count(to_drop_, holder.name, &BufferHolder::name) != 0;
  });

  BufferPolicy::Decision decision = policy_.Decide(memory, std::move(holders), now_ms);
  room_ = decision.room;
  services_.pubsub.SetMemoryScarce(memory.buffers > room_.safe / 4);
  services_.eviction.SetLoan(decision.loan);
  for (BufferHolder& holder : decision.dropped) DropLater(std::move(holder));
  // Nothing may grow until their memory is really free.
  SetSlowing(to_drop_.empty() ? decision.slowing : kAllWait, now_ms);

  const uint64_t free_for_connections = Beyond((room_.slow + room_.drop) / 2, memory.buffers) + decision.evictable;
  connection_bytes_max_ = std::max(memory.connections + free_for_connections, room_.slow / 2);
  claims_.set_free({.for_all = Beyond(room_.slow, memory.buffers),
                    .for_one = Beyond(room_.drop, memory.buffers),
                    .at_best = room_.drop + decision.evictable + memory.gaps});
  SettleClaims(now_ms);
  ScheduleReview(memory, begin_us);
}

void BufferBudget::SetSlowing(const BufferPolicy::Slowing& slowing, int64_t now_ms) {
  const bool was_slowing = std::exchange(slowing_, slowing).any();
  services_.stats.buffer_waits += slowing.any() && !was_slowing;
  if (!was_slowing) return;
  const bool has_round_ended = slowing.is_new_round || !slowing.any();
  if (has_round_ended) ledger_.Clear();
  if (!has_round_ended && now_ms - released_ms_ < kGateRetryMs) return;
  released_ms_ = now_ms;
  services_.clients.held().Release({Obstacle::Reason::kMemory});
}

void BufferBudget::SettleClaims(int64_t now_ms) {
  const RequestClaims::Outcome outcome = claims_.Settle(
      services_.clients.any_pause() || services_.clients.held().Count(Obstacle::Reason::kDisk) != 0, now_ms);
  for (const uint64_t id : outcome.granted) services_.clients.Find(id)->link->Resume();
  for (const uint64_t id : outcome.refused) DropLater(AsSender(services_.clients, *services_.clients.Find(id)));
}

void BufferBudget::ScheduleReview(const BufferPolicy::Memory& memory, int64_t begin_us) {
  const uint64_t left = Beyond(2 * BufferPolicy::HarmlessBytes(memory), memory.buffers);
  // Beyond the bound for stuck holders, a server may still be far from danger.
  const uint64_t least = std::clamp<uint64_t>(Beyond(room_.safe, memory.buffers) / 8, kGrowthPerReviewMin, 2 << 20);
  const uint64_t growth = std::max(left / 8, least);
  review_at_bytes_ = meter_.Allocated() + growth;
  // Sockets grow without an allocation.
  const bool charges_sockets = services_.container_memory.version == 2;
  review_at_sent_bytes_ = charges_sockets ? services_.stats.net_output_bytes + 2 * growth : UINT64_MAX;
  // So does a large input buffer, which becomes resident only as the data arrives.
  review_at_received_bytes_ = is_near_ ? services_.stats.net_input_bytes + growth : UINT64_MAX;

  constexpr int64_t kTimePerReviewTime = 20;
  const int64_t end_us = MonotonicUs();
  const int64_t urgent_ms = std::clamp((end_us - begin_us) * kTimePerReviewTime / 1000, kUrgentReviewMs, kReviewMs);
  const bool has_waiting = slowing_.any() || claims_.has_waiting();
  const bool is_urgent = has_waiting || is_half_used_ || (is_on_ && services_.keyspace.has_snapshots());
  review_at_ms_ = end_us / 1000 + (is_urgent ? urgent_ms : kReviewMs);
  wake_up_ = has_waiting ? loop_.After(urgent_ms + 1, [this] { review_at_ms_ = 0; }) : nullptr;

  constexpr int64_t kRestMs = 5000;
  rests_until_ms_ = is_urgent || is_near_ ? 0 : end_us / 1000 + kRestMs;
  rests_until_bytes_ = meter_.Allocated() + kGrowthPerReviewMin;
  reviewed_traffic_ = Traffic(services_.stats);
}

bool BufferBudget::MayHaveGrown() const {
  const Stats& stats = services_.stats;
  return meter_.Allocated() >= review_at_bytes_ || stats.net_output_bytes >= review_at_sent_bytes_ ||
         stats.net_input_bytes >= review_at_received_bytes_;
}

// A review reads files of the kernel. Ten of them a second would be a fifth of an idle server's CPU time.
bool BufferBudget::IsAtRest() const {
  const bool is_review_requested = review_at_ms_ == 0;
  return !is_review_requested && loop_.now().mono_ms() < rests_until_ms_ && meter_.Allocated() < rests_until_bytes_ &&
         Traffic(services_.stats) == reviewed_traffic_;
}

// ---- drops

void BufferBudget::DropLater(BufferHolder holder) {
  if (holder.client_id != 0 && !clients_to_drop_.insert(holder.client_id).second) return;
  to_drop_.push_back(std::move(holder));
}

void BufferBudget::Drop(const BufferHolder& holder) {
  log::Warning("The memory for buffers is used up: dropping {}, which holds {} bytes{}", holder.name, holder.bytes,
               holder.disk_bytes != 0 ? fmt::format(", and {} in tiering-dir", holder.disk_bytes) : "");
  using enum BufferHolder::Kind;
  Stats& stats = services_.stats;
  if (holder.kind == kSnapshot)
    ++stats.dropped_snapshots;
  else if (holder.kind == kSender)
    ++stats.client_query_buffer_limit_disconnections;
  else if (holder.kind != kAbsentReplica)
    ++stats.client_output_buffer_limit_disconnections;
  if (holder.kind == kReplica) ++stats.dropped_replicas;
  if (holder.kind == kSnapshot || holder.kind == kReplica)
    services_.activity.AddEvent("Dropped a save, a backup or a transfer for lack of memory");
  holder.drop();
}

void BufferBudget::EndIteration() {
  ledger_.Close();
  if ((is_on_ && MayHaveGrown()) || (loop_.now().mono_ms() >= review_at_ms_ && !IsAtRest())) Review();
  if (to_drop_.empty()) return;
  clients_to_drop_.clear();
  for (const BufferHolder& holder : std::exchange(to_drop_, {})) Drop(holder);
  review_at_ms_ = 0;
}

}  // namespace tessera
