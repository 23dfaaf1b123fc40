#include "server/execution/buffer_budget.h"

#include <algorithm>
#include <utility>

#include "server/clients/client_buffers.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/execution/eviction.h"
#include "server/execution/footprint.h"
#include "server/execution/server_state.h"
#include "server/memory/container_memory.h"
#include "server/memory/tiering/tiering.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/store/compressed_values.h"

namespace tessera {
namespace {

constexpr size_t kGrowthPerReview = 512 << 10;
constexpr int64_t kReviewMs = 90, kUrgentReviewMs = 5;  // the cron wakes an idle loop every 100 ms
constexpr size_t kLargeReadBytes = 256 << 10;

bool HasHolder(const BufferHolders& holders, const std::string& name) {
  return std::ranges::find(holders, name, &BufferHolder::name) != holders.end();
}

}  // namespace

BufferBudget::BufferBudget(EventLoop& loop, const Services& services, std::function<void(BufferHolders&)> list_holders)
    : loop_(loop),
      config_(services.config),
      container_(services.container_memory),
      keyspace_(services.keyspace),
      meter_(services.memory),
      eviction_(services.eviction),
      clients_(services.clients),
      server_state_(services.server_state),
      tiering_(services.tiering),
      stats_(services.stats),
      list_holders_(std::move(list_holders)) {}

void BufferBudget::OptionsChanged() { Review(); }

bool BufferBudget::Delays(const Footprint& footprint) const {
  if (footprint.is_only_queued) return false;
  if (footprint.flags.may_propagate && (decision_.writes_wait || footprint.flags.has(kPubsub))) return true;
  if (!decision_.large_reads_wait || (footprint.flags.of_all & kWrite) != 0) return false;
  // MGET counts as fast too, but it copies all its values.
  const bool has_many_keys = footprint.keys.size() > 1 && !footprint.flags.is_transaction;
  if ((footprint.flags.of_all & kFast) != 0 && !has_many_keys) return false;
  size_t bytes = 0;
  for (const Footprint::Key& key : footprint.keys) {
    if (!key.reads_value || key.db >= keyspace_.database_count()) continue;
    if (const store::EntryRef entry = keyspace_.db(key.db).Peek(key.name))
      bytes += store::CompressedValues::OriginalBytesOf(entry);
  }
  return bytes >= kLargeReadBytes || footprint.all_keys == KeyAccess::kRead;
}

bool BufferBudget::WillDrop(const Session& session) {
  return is_on_ && MayDelay() && !decision_.dropped.empty() && HasHolder(decision_.dropped, NameAsHolder(session));
}

BufferPolicy::Memory BufferBudget::Measure() {
  const Eviction::Usage usage = eviction_.DivideUsedMemory();
  const size_t flushed = keyspace_.has_snapshots() ? keyspace_.doomed_bytes() : 0;
  return {.maxmemory = config_.maxmemory,
          .container_limit = container_.limit_bytes,
          .data = usage.data,
          .gaps = container_.limit_bytes != 0 ? LastHeapWaste().value_or(HeapWaste()).gaps : 0,
          .buffers = usage.other + usage.snapshots + flushed,
          .replication = server_state_.bytes_to_propagate(),
          .retained = keyspace_.retained_bytes(),
          .refused_writes = eviction_.refusals_for_container(),
          .ceiling = eviction_.ceiling()};
}

// The old versions of values and the flushed keys are known only for all snapshots together.
void BufferBudget::ChargeSnapshots(BufferHolders& holders, BufferPolicy::Memory& memory) {
  const auto count =
      static_cast<uint64_t>(std::ranges::count(holders, BufferHolder::Kind::kSnapshot, &BufferHolder::kind));
  if (count == 0 || !keyspace_.has_snapshots()) return;
  const size_t old_versions =
      eviction_.DivideUsedMemory().snapshots - keyspace_.held_by_snapshots().copies + keyspace_.retained_bytes();
  uint64_t flushed_on_disk = 0;
  if (tiering_ != nullptr) {
    const Tiering::Figures disk = tiering_->figures();
    const uint64_t flushed_keys = keyspace_.doomed_keys();
    flushed_on_disk = disk.value_bytes / (flushed_keys + keyspace_.size() + 1) * flushed_keys;
    const uint64_t used = std::min(disk.value_bytes - flushed_on_disk, disk.capacity_bytes);
    memory.free_disk = std::max(disk.capacity_bytes - used, disk.capacity_bytes / 16);
  }
  for (BufferHolder& holder : holders) {
    if (holder.kind != BufferHolder::Kind::kSnapshot) continue;
    holder.bytes += std::min<uint64_t>(holder.shared_bytes, old_versions) + keyspace_.doomed_bytes() / count;
    holder.disk_bytes += flushed_on_disk / count;
  }
}

[[gnu::noinline]] void BufferBudget::Review() {
  review_at_bytes_ = meter_.Estimate() + kGrowthPerReview;
  is_on_ = config_.maxmemory != 0 || container_.limit_bytes != 0;
  BufferPolicy::Memory memory = Measure();
  BufferHolders holders;
  if (is_on_) list_holders_(holders);
  ChargeSnapshots(holders, memory);
  // There may be thousands of clients, so they are listed only when it can matter.
  const bool is_near = memory.buffers > BufferPolicy::Budget(memory) / 2;
  if (is_near) ListClientBuffers(config_, clients_, holders);

  const int64_t now_ms = MonotonicUs() / 1000;
  const BufferPolicy::Decision before = std::exchange(decision_, policy_.Decide(memory, std::move(holders), now_ms));
  // The holders that an earlier review of this iteration has dropped are still there, and so is their memory.
  for (const BufferHolder& holder : before.dropped)
    if (!HasHolder(decision_.dropped, holder.name)) decision_.dropped.push_back(holder);
  if (!decision_.dropped.empty())
    decision_.writes_wait = decision_.large_reads_wait = decision_.pauses_pipelines = true;
  stats_.buffer_waits += delays_requests() && !before.writes_wait && !before.large_reads_wait;
  if ((before.writes_wait && !decision_.writes_wait) || (before.large_reads_wait && !decision_.large_reads_wait))
    clients_.held().Release({Obstacle::Reason::kMemory});
  const bool is_urgent = is_on_ && (is_near || delays_requests() || keyspace_.has_snapshots());
  review_at_ms_ = now_ms + (is_urgent ? kUrgentReviewMs : kReviewMs);
  wake_up_ = delays_requests() ? loop_.After(kUrgentReviewMs + 1, [this] { review_at_ms_ = 0; }) : nullptr;
}

void BufferBudget::Drop(const BufferHolder& holder) {
  log::Warning("The memory for buffers is used up: dropping {}, which holds {} bytes{}", holder.name, holder.bytes,
               holder.disk_bytes != 0 ? fmt::format(", and {} in tiering-dir", holder.disk_bytes) : "");
  using enum BufferHolder::Kind;
  ++(holder.kind == kSnapshot ? stats_.dropped_snapshots
     : holder.kind == kSender ? stats_.client_query_buffer_limit_disconnections
                              : stats_.client_output_buffer_limit_disconnections);
  if (holder.kind == kReplica || holder.kind == kNewReplica) ++stats_.dropped_replicas;
  holder.drop();
}

void BufferBudget::EndIteration() {
  if (loop_.now().mono_ms() >= review_at_ms_ || (is_on_ && meter_.Estimate() >= review_at_bytes_)) Review();
  if (decision_.dropped.empty()) return;
  for (const BufferHolder& holder : std::exchange(decision_.dropped, {})) Drop(holder);
}

}  // namespace tessera
