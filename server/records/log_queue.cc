#include "server/records/log_queue.h"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include "server/base/clock.h"

namespace tessera::log {
namespace {

constexpr size_t kQueuedBytesMax = 1 << 20;
// Threads wait for the writer at most this long in a row, and for a tenth of the time in the long run.
constexpr int64_t kAllowanceMaxUs = 20'000, kAllowanceDivisor = 10;
constexpr int64_t kOutputHangsAfterUs = 5'000'000;

}  // namespace

uint64_t Queue::Push(QueuedLine line) {
  const std::lock_guard lock(mutex_);
  if (bytes_ >= kQueuedBytesMax) {
    ++dropped_;
    return 0;
  }
  const bool is_behind = written_ != pushed_;
  if (!is_behind) progress_us_ = MonotonicUs();
  bytes_ += sizeof line + line.formatted.size() + line.for_system.size();
  lines_.push_back(std::move(line));
  ++pushed_;
  if (!std::exchange(is_scheduled_, true)) executor_([this] { WriteAll(); });
  return is_behind ? 0 : pushed_.load();
}

void Queue::AwaitBriefly(uint64_t number) {
  if (written_ >= number) return;
  std::unique_lock lock(mutex_);
  const int64_t start_us = MonotonicUs();
  const int64_t earned_us = (start_us - std::exchange(allowance_counted_us_, start_us)) / kAllowanceDivisor;
  allowance_us_ = std::min(kAllowanceMaxUs, allowance_us_ + earned_us);
  has_written_.wait_for(lock, std::chrono::microseconds(allowance_us_), [&] { return written_ >= number; });
  allowance_us_ = std::max<int64_t>(0, allowance_us_ - (MonotonicUs() - start_us));
}

void Queue::Flush() const {
  constexpr timespec kPause = {.tv_sec = 0, .tv_nsec = 1'000'000};
  const uint64_t last = pushed_;
  while (written_ < last && MonotonicUs() - progress_us_ < kOutputHangsAfterUs) nanosleep(&kPause, nullptr);
}

void Queue::WriteAll() {
  std::unique_lock lock(mutex_);
  while (!lines_.empty()) {
    const std::vector<QueuedLine> lines = std::exchange(lines_, {});
    const uint64_t dropped = std::exchange(dropped_, 0);
    bytes_ = 0;
    lock.unlock();
    output_(lines, dropped);
    lock.lock();
    progress_us_ = MonotonicUs();
    written_ += lines.size();
    has_written_.notify_all();
  }
  is_scheduled_ = false;
}

}  // namespace tessera::log
