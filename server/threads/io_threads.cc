#include "server/threads/io_threads.h"

#include <sys/resource.h>

#include <algorithm>

#include "server/base/clock.h"
#include "server/base/thread.h"
#include "server/net/prompt_thread.h"

namespace tessera {
namespace {

// To wake a thread takes about as long as to read so many sockets.
constexpr size_t kWorthWaking = 8;
constexpr size_t kRestMax = 64;

}  // namespace

IoThreads::~IoThreads() { Resize(1); }

void IoThreads::Resize(size_t threads) {
  const size_t wanted = std::max<size_t>(threads, 1) - 1;
  if (wanted == helpers_.size()) return;
  ending_ = true;
  ++calls_;
  calls_.notify_all();
  for (const auto& helper : helpers_) helper->thread.join();
  helpers_.clear();
  ending_ = false;
  const int nice = getpriority(PRIO_PROCESS, 0);  // of the loop, which waits for them
  for (size_t i = 0; i < wanted; ++i) {
    auto added = std::make_unique<Helper>();
    added->thread = SpawnThread([this, &helper = *added, i, nice, seen = calls_.load()]() mutable {
      setpriority(PRIO_PROCESS, 0, nice);
      MakeThreadPrompt();
      while (!ending_) {
        calls_.wait(seen);
        seen = calls_;
        Run(helper, i + 1);
      }
    });
    helpers_.push_back(std::move(added));
  }
}

bool IoThreads::Help(size_t count) {
  if (!on() || count < 2) return false;
  if (always_) return true;
  if (count < kWorthWaking || rest_ > 0) return rest_ -= rest_ > 0, false;
  return true;
}

size_t IoThreads::TakeWork(size_t thread) {
  size_t done = 0;
  for (size_t i = next_++; i < count_; i = next_++, ++done) (*work_)(i, thread);
  return done;
}

void IoThreads::Run(Helper& helper, size_t thread) {
  if ((++inside_ & kOpen) != 0) {
    const int64_t begin_us = MonotonicUs();
    TakeWork(thread);
    helper.busy_us += MonotonicUs() - begin_us;
    inside_ &= ~kOpen;  // no work is left
  }
  if (--inside_ == 0) inside_.notify_one();
}

size_t IoThreads::ForEach(size_t count, const Work& work, size_t sockets_per_item) {
  work_ = &work;
  count_ = count;
  next_ = 0;
  inside_ |= kOpen;
  ++calls_;
  const size_t wanted = always_ ? count : count * sockets_per_item / kWorthWaking;
  if (wanted >= helpers_.size()) {
    calls_.notify_all();
  } else {
    for (size_t i = 0; i < wanted; ++i) calls_.notify_one();
  }
  size_t done = 0;
  if (!helps_always() || count == 0) {
    done = TakeWork(0);
    inside_ &= ~kOpen;
  }
  for (uint32_t inside = inside_; inside != 0; inside = inside_) inside_.wait(inside);
  in_vain_ = done == count ? std::min(2 * in_vain_ + 1, kRestMax) : 0;
  rest_ = in_vain_;
  return count - done;
}

}  // namespace tessera
