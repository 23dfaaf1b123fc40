#include "server/memory/compaction.h"

#include <algorithm>
#include <utility>

#include "server/base/slice.h"
#include "server/memory/container_memory.h"
#include "server/memory/lazy_free.h"
#include "server/memory/memory_meter.h"
#include "server/memory/memory_usage.h"
#include "server/records/latency_monitor.h"
#include "server/records/stats.h"
#include "server/store/compaction_pass.h"
#include "server/store/value_block.h"

namespace tessera {
namespace {

// A little shorter than the period of the cron, which wakes an idle loop.
constexpr int64_t kCheckUs = 90'000;
// Fast writers add several megabytes in this time.
constexpr int64_t kCheckNearLimitUs = 10'000;
constexpr uint64_t kNearLimitPercent = 80;

constexpr size_t kStepBudget = 32;            // one to three microseconds
constexpr int64_t kSavedTimeMaxUs = 110'000;  // a pass can catch up on the time that an idle loop slept
constexpr int64_t kSliceUsMin = 5;
constexpr int64_t kCriticalSliceUs = 20'000;
constexpr int64_t kReliefUs = 100'000;  // per loop iteration

// Free pages are kept for a while, because buffers and large values soon need them again.
constexpr int64_t kKeepUnusedUs = 3'000'000;
constexpr uint64_t kUnusedBytesMin = uint64_t{2} << 20;
constexpr uint64_t kUnusedPercentMax = 3;
// Fewer of them are kept for as long as jemalloc would.
constexpr int64_t kKeepFewUnusedUs = 10'000'000;
constexpr uint64_t kIgnoredUnusedBytes = uint64_t{256} << 10;

// The pages that a pass empties between two checks may take at most one eighth of the container's free memory.
constexpr uint64_t kEmptiedPartOfFree = 8;
constexpr uint64_t kEmptiedBytesMin = uint64_t{512} << 10;

constexpr int64_t kRetryUsMin = 5'000'000, kRetryUsMax = 600'000'000;

}  // namespace

Compaction::Compaction(const config::Config& config, store::Keyspace& keyspace, MemoryMeter& meter, LazyFree& lazy_free,
                       const ContainerMemory& container, Stats& stats, LatencyMonitor& latency)
    : config_(config),
      keyspace_(keyspace),
      meter_(meter),
      lazy_free_(lazy_free),
      container_(container),
      stats_(stats),
      latency_(latency) {}

Compaction::~Compaction() = default;

[[gnu::noinline]] void Compaction::Check(int64_t now_us) {
  next_check_us_ = now_us + kCheckUs;
  if (!enabled()) {
    ceiling_ = stuck_ = freeable_ = 0;
    pressure_ = MemoryPressure::kNone;
    return DropPass(now_us);
  }
  const MemoryState state = Measure(now_us);
  pressure_ = PressureOf(state, config_);
  ceiling_ = MemoryCeiling(state);
  freeable_ = state.waste - state.stuck;
  ReleaseUnusedPages(state, now_us);
  emptied_bytes_ = 0;
  const uint64_t freeable = state.waste - (now_us < retry_us_ ? state.stuck : 0);
  if (pass_ == nullptr && (freeable > ToleratedWaste(state, config_) || config_.compaction_stress))
    StartPass(state, now_us);
  // The share never falls during a pass, or its end would take longest.
  if (pass_ != nullptr)
    percent_ = std::max(std::min(percent_, config_.active_defrag_cycle_max), CompactionPercent(state, config_));
}

MemoryState Compaction::Measure(int64_t now_us) {
  MemoryState state{.container_limit = container_.limit_bytes};
  const bool in_container = state.container_limit != 0;
  const uint64_t resident = in_container ? AnonymousResidentBytes() : UINT64_MAX;
  const bool near_limit = in_container && resident > state.container_limit / 100 * kNearLimitPercent;
  if (near_limit) next_check_us_ = now_us + kCheckNearLimitUs;
  container_free_bytes_ = state.container_limit - std::min(state.container_limit, resident);
  // Measuring takes 0.1 ms. Far from the limit, the allocator's statistics of the last second are good enough.
  state.used = near_limit ? meter_.Measure() : meter_.Estimate();
  const std::optional<HeapWaste> heap = LastHeapWaste();
  const store::ValueHeap::Usage values = store::ValueHeapOfProcess().usage();
  state.waste =
      keyspace_.compactable_bytes(ToleratedWasteMin(config_)) + (values.active - values.used) + (heap ? heap->gaps : 0);
  // Deletions and evictions only turn used memory into waste, so the process does not grow.
  const uint64_t sum_at_start = used_at_start_ + waste_at_start_;
  const bool has_grown = state.used + state.waste > sum_at_start + sum_at_start / 100;
  state.falling_behind = pass_ != nullptr && state.waste > waste_at_start_ && has_grown;
  state.stuck = stuck_ = std::min(stuck_, state.waste);
  state.unused = keyspace_.releasable_bytes() + values.unused + (heap ? heap->free_pages : 0);
  // Without fresh statistics, waste would be mistaken for overhead that only eviction can make up for.
  state.resident = near_limit && heap ? resident : std::min(resident, state.used + state.waste + state.unused);
  return state;
}

// jemalloc returns free pages only while the server keeps allocating, and the ValueHeap only on request.
void Compaction::ReleaseUnusedPages(const MemoryState& state, int64_t now_us) {
  if (state.unused < kIgnoredUnusedBytes) {
    unused_since_us_ = 0;
    return;
  }
  const bool are_many = state.unused >= std::max(kUnusedBytesMin, state.used / 100 * kUnusedPercentMax);
  if (are_many && pressure_ == MemoryPressure::kCritical) {
    keyspace_.ReleasePages();
    return ReleaseUnusedMemory();
  }
  if (unused_since_us_ == 0) unused_since_us_ = now_us;
  const int64_t keep_us = !are_many ? kKeepFewUnusedUs : pressure_ == MemoryPressure::kNone ? kKeepUnusedUs : 0;
  if (now_us - unused_since_us_ < keep_us) return;
  unused_since_us_ = 0;
  lazy_free_.ReleaseUnusedMemory();
}

uint64_t Compaction::UnusedBytes() const {
  return keyspace_.releasable_bytes() + store::ValueHeapOfProcess().usage().unused;
}

// A moved block is resident twice until its old pages are returned, and one slice can move tens of megabytes.
bool Compaction::StepInContainer() {
  const uint64_t unused_before = UnusedBytes();
  const bool more = pass_->Step(kStepBudget);
  emptied_bytes_ += std::max(UnusedBytes(), unused_before) - unused_before;
  if (emptied_bytes_ >= std::max(container_free_bytes_ / kEmptiedPartOfFree, kEmptiedBytesMin)) {
    emptied_bytes_ = 0;
    keyspace_.ReleasePages();
    store::ValueHeapOfProcess().ReleaseUnusedPages();
  }
  return more;
}

void Compaction::StartPass(const MemoryState& state, int64_t now_us) {
  FlushThreadCache();
  using Blocks = store::Arena::Blocks;
  pass_ = std::make_unique<store::CompactionPass>(keyspace_,
                                                  config_.compaction_stress ? Blocks::kAll : Blocks::kInSparsePages);
  waste_at_start_ = state.waste;
  used_at_start_ = state.used;
  started_us_ = due_us_ = now_us;
  awake_since_us_ = 0;
  percent_ = config_.compaction_stress ? config_.active_defrag_cycle_max : 0;
}

// A slice is short compared with the requests since the last one, so that it adds little to their latency. An idle loop
// runs the shortest slices, and looks for requests in between.
[[gnu::noinline]] bool Compaction::RunSlice() {
  const int64_t begin_us = MonotonicUs();
  const int64_t requests_us = awake_since_us_ == 0 ? 0 : begin_us - std::exchange(awake_since_us_, 0);
  due_us_ = std::clamp(due_us_, begin_us - kSavedTimeMaxUs, begin_us + kSavedTimeMaxUs);
  const bool critical = pressure_ == MemoryPressure::kCritical;
  if (due_us_ > begin_us && !critical) return false;
  const SliceBudget budget = {.min_us = kSliceUsMin,
                              .max_us = critical ? kCriticalSliceUs : config_.active_defrag_cycle_us,
                              .own_share = percent_,
                              .others_share = 100 - percent_};
  const int64_t end_us = RunPass(begin_us, budget.LengthUs(requests_us));
  due_us_ += std::max<int64_t>(end_us - begin_us, 1) * 100 / percent_;
  awake_since_us_ = pass_ != nullptr ? end_us : 0;
  return true;
}

bool Compaction::Relieve() {
  if (relief_spent_us_ >= kReliefUs) return false;
  const int64_t begin_us = MonotonicUs();
  Check(begin_us);
  // Without a pass, another attempt would gain nothing.
  relief_spent_us_ += pass_ != nullptr ? RunPass(begin_us, kReliefUs - relief_spent_us_) - begin_us : kReliefUs;
  keyspace_.ReleasePages();
  ReleaseUnusedMemory();
  return true;
}

int64_t Compaction::RunPass(int64_t begin_us, int64_t length_us) {
  const store::CompactionPass::Counts before = pass_->counts();
  const Slice slice(begin_us, length_us);
  bool more = true;
  int64_t end_us = 0;
  do {
    more = container_.limit_bytes != 0 ? StepInContainer() : pass_->Step(kStepBudget);
    end_us = MonotonicUs();
  } while (more && !slice.IsOverAt(end_us));
  const store::CompactionPass::Counts after = pass_->counts();
  stats_.defrag_hits += after.blocks_moved - before.blocks_moved;
  stats_.defrag_misses += after.blocks_left - before.blocks_left;
  stats_.defrag_key_hits += after.keys_moved - before.keys_moved;
  stats_.defrag_key_misses += after.keys_left - before.keys_left;
  latency_.Offer("active-defrag-cycle", end_us - begin_us);
  if (!more) FinishPass(end_us);
  return end_us;
}

void Compaction::FinishPass(int64_t now_us) {
  const bool futile = pass_->freed_bytes() < waste_at_start_ / 8;
  DropPass(now_us);
  meter_.Measure();
  // Snapshots let go of their blocks sooner or later. Other waste is not the keyspace's, and stays.
  stuck_ = futile ? waste_at_start_ : 0;
  retry_delay_us_ = futile ? std::clamp(2 * retry_delay_us_, kRetryUsMin, kRetryUsMax) : 0;
  retry_us_ = now_us + retry_delay_us_;
  if (pressure_ != MemoryPressure::kNone && !config_.compaction_stress) next_check_us_ = now_us;
}

void Compaction::DropPass(int64_t now_us) {
  stats_.defrag_us += static_cast<uint64_t>(running_us(now_us));
  pass_.reset();
}

}  // namespace tessera
