#include "server/execution/eviction.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "server/base/slice.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/config/config.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/server_state.h"
#include "server/execution/tracking.h"
#include "server/memory/compaction.h"
#include "server/memory/compression.h"
#include "server/memory/container_memory.h"
#include "server/memory/lazy_free.h"
#include "server/memory/memory_meter.h"
#include "server/memory/query_memory.h"
#include "server/net/tls_memory.h"
#include "server/records/latency_monitor.h"
#include "server/records/log.h"
#include "server/store/keyspace.h"
#include "server/memory/tiering/tiering.h"

namespace tessera {
namespace {

using Policy = config::MaxmemoryPolicy;

constexpr int kKeysPerClockReading = 16;
// What other threads allocate and free is asked for this often while memory seems to be above the limit. With many
// threads the allocator takes long to answer, so the pause is also a multiple of that time, within a limit.
constexpr int64_t kMeasureUs = 2000, kMeasureUsMax = 50'000, kMeasurePauseFactor = 32;
// A large cache evicts this much more than it must, so that the next few writes need no eviction of their own.
constexpr size_t kSpareBytes = 4 << 10;

}  // namespace

// A share of a millisecond up to 10, then growing to a few minutes; 100 is no limit.
int64_t Eviction::TimeLimitUs() const {
  const int64_t tenacity = services_.config.maxmemory_eviction_tenacity;
  if (tenacity <= 10) return 50 * tenacity;
  if (tenacity >= 100) return INT64_MAX;
  return static_cast<int64_t>(500 * std::pow(1.15, static_cast<double>(tenacity - 10)));
}

bool Eviction::Applies() const {
  const config::Config& config = services_.config;
  if (limit() == 0 || config.import_mode || services_.server_state.is_loading()) return false;
  if (services_.server_state.awaits_settings()) return false;
  // A node of a cluster is a replica before it connects to its primary.
  const bool is_replica = services_.server_state.is_replica() || services_.server_state.starts_as_replica();
  if (is_replica && config.replica_ignore_maxmemory) return false;
  if (services_.commits.refuses_writes()) return false;
  return !services_.clients.any_pause() || !services_.clients.writes_paused(MonotonicUs() / 1000);
}

size_t Eviction::NotCounted() const {
  const size_t of_clients = *services_.clients.buffer_bytes() + services_.tracking.bytes() +
                            services_.pubsub.topic_bytes() + services_.pubsub.shared_bytes() + TlsMemoryBytes();
  // A few ordinary connections count, so that used_memory stays within maxmemory on a quiet server.
  constexpr size_t kCountedClientBytes = 64 << 10;
  return of_clients - std::min(of_clients, kCountedClientBytes) + services_.server_state.bytes_to_propagate() +
         services_.queries.heap_bytes() + meter_.script_growth() + services_.commits.transient_bytes() +
         services_.compression.transient_bytes() + services_.keyspace.retained_bytes() +
         (services_.tiering != nullptr ? services_.tiering->transient_bytes() : 0);
}

// Deleted, and being freed by another thread.
size_t Eviction::BeingFreed() const {
  return (meter_.misses_other_threads() ? lazy_free_.handed_bytes() : measured_handed_) - measured_freed_;
}

// A snapshot or a long command cannot know how much of a cloned value it still shares with the key. Its cost therefore
// shows as memory that the keyspace does not account for, and that was not there before it began.
Eviction::Unexplained Eviction::DivideUnexplained(size_t with_data) {
  const store::Keyspace& keyspace = services_.keyspace;
  const auto unexplained = static_cast<int64_t>(with_data - keyspace.entry_bytes() - keyspace.heap_bytes());
  const size_t commands_max = *services_.offloads.memory_bound();
  if (!keyspace.has_snapshots() && commands_max == 0) {
    unexplained_at_rest_ = unexplained;
    return {};
  }
  constexpr size_t kEncoderBytes = 256 << 10;
  const auto [copies, values] = keyspace.held_by_snapshots();
  const size_t most = (copies + values) / 2 * 3 + kEncoderBytes;  // the allocator rounds up
  const size_t growth = std::max(static_cast<size_t>(std::max<int64_t>(unexplained - unexplained_at_rest_, 0)), copies);
  // The commands come first, because a snapshot is dropped for its share.
  const size_t of_commands = std::min(growth - copies, commands_max);
  return {.snapshots = std::min(growth - of_commands, most), .long_commands = of_commands};
}

// A value on disk counts too, because one from the memory can take its place.
size_t Eviction::Data() const {
  const store::Keyspace& keyspace = services_.keyspace;
  return keyspace.entry_bytes() + keyspace.heap_bytes() + keyspace.bytes_on_disk();
}

bool Eviction::IsRelieved(size_t excess) {
  if (services_.tiering != nullptr && services_.tiering->Relieve(excess)) return true;
  return services_.compression.Relieve(excess) || (free_other_memory_ != nullptr && free_other_memory_());
}

uint64_t Eviction::SpillableBytes() const {
  return services_.tiering != nullptr ? services_.tiering->spillable_bytes() : 0;
}

void Eviction::Measure(int64_t now_us) {
  measured_freed_ = lazy_free_.freed_bytes();  // first: what is freed meanwhile is measured
  measured_handed_ = lazy_free_.handed_bytes();
  meter_.Measure();
  next_measure_us_ = now_us + std::clamp((MonotonicUs() - now_us) * kMeasurePauseFactor, kMeasureUs, kMeasureUsMax);
}

Eviction::Usage Eviction::DivideUsedMemory() {
  const size_t used = meter_.Estimate(), not_counted = NotCounted();
  const size_t rest = used - not_counted - BeingFreed();  // these are estimates, so it may wrap around
  const auto [snapshots, long_commands] = DivideUnexplained(rest);
  const auto data = static_cast<int64_t>(rest - snapshots - long_commands - services_.keyspace.doomed_bytes());
  return {.data = static_cast<size_t>(std::max<int64_t>(data, 0)),
          .snapshots = snapshots,
          .other = not_counted + long_commands};
}

size_t Eviction::Excess(size_t more) {
  if (limit() == 0) return 0;
  const uint64_t limit = this->limit() - std::min(loan_, this->limit() / 2);
  const auto above = [&](size_t used) { return used + more > limit ? used + more - limit : 0; };
  const size_t estimate = meter_.Estimate();
  if (above(estimate) == 0 || (estimate + more < estimate_with_room_ && Data() + more < data_with_room_)) return 0;
  const int64_t now_us = MonotonicUs();
  if (now_us > next_measure_us_) Measure(now_us);
  const size_t used = Used();
  const size_t room = std::min(limit - std::min(limit, used), 2 * kSpareBytes);
  estimate_with_room_ = room != 0 ? meter_.Estimate() + room : 0;
  data_with_room_ = Data() + room;
  return above(used);
}

[[gnu::noinline]] Eviction::Result Eviction::MakeRoom(size_t request_bytes) {
  const Result result = EvictForCommand(request_bytes);
  const auto is_full = [this] {
    return guard_.IsFull(services_.container_memory.limit_bytes, meter_.Estimate() + evicted_bytes_);
  };
  if (ceiling_ == 0 || !is_full() || !Applies()) return result;
  if (services_.compaction.Relieve()) {
    guard_ = {};
    if (!is_full()) return result;
  }
  WarnOfCeiling(MonotonicUs());
  return Result::kFull;
}

bool Eviction::HasRoomFor(size_t bytes) {
  if (!Applies() || Excess(bytes) <= SpillableBytes()) return true;
  return services_.config.maxmemory_policy != Policy::kNoEviction && pool_.CountEvictable() != 0;
}

Eviction::Result Eviction::EvictForCommand(size_t request_bytes) {
  const size_t excess = Excess(request_bytes);
  if (excess == 0) {
    if (exceeded_since_us_ != 0) Note(Result::kEnough, MonotonicUs());
    return Result::kEnough;
  }
  if (!Applies() || IsRelieved(excess)) return Result::kEnough;
  const int64_t now_us = MonotonicUs();
  if (limit() != services_.config.maxmemory) WarnOfCeiling(now_us);
  if (services_.config.maxmemory_policy == Policy::kNoEviction) return Note(Result::kFull, now_us);
  size_t goal = excess;
  if (running_) {
    const size_t data = Data();
    goal = data > data_after_ ? data - data_after_ : 0;
    if (goal == 0) return Note(Result::kRunning, now_us);
  }
  const Result result = Run(excess, goal, now_us);
  // A loan must not make a write fail.
  if (result == Result::kFull && std::exchange(loan_, 0) != 0) return EvictForCommand(request_bytes);
  return Note(result, now_us);
}

bool Eviction::CanEvict() const {
  return services_.config.maxmemory_policy != Policy::kNoEviction && Applies() && pool_.CountEvictable() != 0;
}

void Eviction::SetLoan(uint64_t bytes) {
  if (std::exchange(loan_, bytes) >= bytes) return;
  estimate_with_room_ = 0;
  if (!std::exchange(running_, true)) data_after_ = Data();
}

void Eviction::WarnOfCeiling(int64_t now_us) {
  constexpr int64_t kRepeatUs = 600'000'000;
  if (now_us < next_ceiling_warning_us_) return;
  next_ceiling_warning_us_ = now_us + kRepeatUs;
  log::Warning(
      "The container's memory is nearly full: keys are evicted or writes refused. It has room for {} bytes of used "
      "memory; set maxmemory well below that",
      ceiling_);
}

bool Eviction::Step() {
  if (!running_) return false;
  running_ = false;
  const size_t excess = Excess();
  const int64_t now_us = MonotonicUs();
  if (excess == 0 || !Applies() || services_.config.maxmemory_policy == Policy::kNoEviction || IsRelieved(excess)) {
    if (excess == 0) Note(Result::kEnough, now_us);
    return false;
  }
  const uint64_t keys_before = services_.keyspace.size();
  Note(Run(excess, excess, now_us), now_us);
  return running_ && services_.keyspace.size() != keys_before;  // the loop must not spin while the keys are locked
}

void Eviction::CatchUp() {
  if (services_.tiering != nullptr) services_.tiering->UnpinUnlocked();
  running_ = limit() != 0;
  Step();
}

void Eviction::Check() {
  if (services_.tiering != nullptr) Measure(MonotonicUs());  // Tiering calls Used() below the limit too
  estimate_with_room_ = 0;
  pool_.SpareRecentWrites(limit() != 0 && services_.config.maxmemory_policy != Policy::kNoEviction);
  if (limit() == 0) {
    running_ = false;
    Note(Result::kEnough, MonotonicUs());
  } else if (Excess() == 0) {
    Note(Result::kEnough, MonotonicUs());
  } else if (services_.config.maxmemory_policy != Policy::kNoEviction && Applies()) {
    running_ = true;
    data_after_ = Data();
  }
}

void Eviction::OptionsChanged() {
  loan_ = 0;
  pool_.Clear();
  Check();
}

// Deletes until `goal` bytes are free or memory is under the limit.
Eviction::Result Eviction::Run(size_t excess, size_t goal, int64_t start_us) {
  // Above the ceiling, the alternative to a longer pause is to refuse writes.
  constexpr int64_t kAboveCeilingUs = 20'000;
  const Slice slice(start_us, std::max(TimeLimitUs(), ceiling_ != 0 && Used() > ceiling_ ? kAboveCeilingUs : 0));
  const size_t data_before = Data();
  Result result = Result::kRunning;
  for (int keys = 1;; ++keys) {
    const Found found = EvictOne(excess);
    if (found == Found::kNone && result != Result::kEnough) result = Result::kFull;
    if (found != Found::kYes) break;
    const size_t data = Data();
    const size_t freed = data_before > data ? data_before - data : 0;
    if (freed >= excess) result = Result::kEnough;
    if (freed >= std::min(goal, excess) + (pool_.has_many_keys() ? kSpareBytes : 0)) break;
    if (keys % kKeysPerClockReading == 0 && slice.IsOver()) break;
  }
  running_ = result == Result::kRunning;
  data_after_ = Data();
  evicted_bytes_ += data_before - std::min(data_before, data_after_);
  if (data_after_ < data_before) evicted_us_ = start_us;
  if (services_.latency.on()) services_.latency.Offer("eviction-cycle", MonotonicUs() - start_us);
  return result;
}

Eviction::Result Eviction::Note(Result result, int64_t now_us) {
  if (result != Result::kEnough) {
    if (exceeded_since_us_ == 0) exceeded_since_us_ = now_us;
  } else if (exceeded_since_us_ != 0) {
    exceeded_total_us_ += now_us - exceeded_since_us_;
    exceeded_since_us_ = 0;
  }
  return result;
}

int64_t Eviction::exceeded_now_ms(int64_t now_us) const {
  return exceeded_since_us_ == 0 ? 0 : std::max<int64_t>(0, now_us - exceeded_since_us_) / 1000;
}

int64_t Eviction::exceeded_total_ms(int64_t now_us) const {
  const int64_t now = exceeded_since_us_ == 0 ? 0 : std::max<int64_t>(0, now_us - exceeded_since_us_);
  return (exceeded_total_us_ + now) / 1000;
}

bool Eviction::IsEvicting(int64_t now_us) const {
  constexpr int64_t kRecentUs = 5'000'000;
  return evicted_us_ != 0 && now_us - evicted_us_ < kRecentUs;
}

void Eviction::ResetFigures() { exceeded_total_us_ = exceeded_since_us_ = 0; }

Eviction::Found Eviction::EvictOne(size_t excess) {
  // Locks are short. Otherwise a slot that is nearly always locked would push out the keys of all other slots.
  constexpr uint64_t kShareOfLimit = 32;
  const EvictionPool::Victim victim = pool_.Take(/*awaits_locked_keys=*/excess < limit() / kShareOfLimit);
  if (victim.found != Found::kYes) return victim.found;
  const int64_t start_us = services_.latency.on() ? MonotonicUs() : 0;
  // A key that has expired goes as expired.
  services_.keyspace.db(victim.db).Erase(victim.key, store::EraseReason::kEvicted);
  if (start_us != 0) services_.latency.Offer("eviction-del", MonotonicUs() - start_us);
  return Found::kYes;
}

}  // namespace tessera
