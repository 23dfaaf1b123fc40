#include "server/durability/key_pace.h"

#include <algorithm>

#include "server/base/clock.h"

namespace tessera {
namespace {

// A slice is short, for clients wait for its end. Many clients make it longer: loading keeps most of the time.
constexpr SliceBudget kLoadBudget = {.min_us = 50, .max_us = 5000, .own_share = 4, .others_share = 1};
constexpr uint32_t kRecordsPerClockReading = 16;

}  // namespace

int64_t KeyPace::WaitUs(int64_t now_us) {
  if (!on()) return 0;
  if (due_ns_ == 0) due_ns_ = now_us * 1000;
  return std::max<int64_t>(0, (due_ns_ + 999) / 1000 - now_us);
}

void LoadPace::Begin(uint64_t offset) {
  keys_.Set(config_.key_load_delay);
  begin_ = offset;
  // By the thread's clock: time in which other processes had the processor is no sign of many clients.
  const int64_t others_us = ThreadUs() - ended_thread_us_;
  slice_ = Slice(MonotonicUs(), kLoadBudget.LengthUs(others_us));
  asked_ = 0;
}

bool LoadPace::IsOver(uint64_t offset) {
  if (!IsUsedUp(offset)) return false;
  ended_thread_us_ = ThreadUs();
  return true;
}

bool LoadPace::IsUsedUp(uint64_t offset) {
  resting_us_ = keys_.on() ? keys_.WaitUs(MonotonicUs()) : 0;
  if (resting_us_ > 0) return true;
  // Of another file there is less.
  if (offset - std::min(begin_, offset) >= static_cast<uint64_t>(config_.loading_process_events_interval_bytes))
    return true;
  return ++asked_ % kRecordsPerClockReading == 0 && slice_.IsOver();
}

}  // namespace tessera
