// Work in slices that is written as plain loops. A function that returns Resumable is a coroutine, and `co_yield {}`
// marks the places where it may pause:
//
//   Resumable Sum(const std::vector<int>& values, int& sum) {
//     for (Every every(1024); const int value : values) {
//       sum += value;
//       if (every.IsDue()) co_yield {};
//     }
//   }
//
// It starts at the first call of Next or Run, so whatever its arguments refer to must outlive it. One coroutine calls
// another like this: `for (Resumable inner = Sum(values, sum); inner.Next();) co_yield {};`
#pragma once

#include <algorithm>
#include <coroutine>
#include <utility>
#include <vector>

#include "server/base/slice.h"

namespace tessera {

class [[nodiscard]] Resumable {
 public:
  struct promise_type {
    Resumable get_return_object() { return Resumable(Handle::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    std::suspend_always final_suspend() noexcept { return {}; }
    std::suspend_always yield_value(std::nullptr_t) noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() { throw; }
  };

  Resumable() = default;  // has no work
  Resumable(Resumable&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Resumable& operator=(Resumable other) noexcept {
    std::swap(handle_, other.handle_);
    return *this;
  }
  ~Resumable() {
    if (handle_) handle_.destroy();
  }

  bool done() const { return !handle_ || handle_.done(); }
  // Works up to the next place where it may pause. Returns false if the work has ended instead.
  bool Next() {
    if (!done()) handle_.resume();
    return !done();
  }
  // Works until `pause` returns true. Returns true when the work has ended.
  bool Run(const Pause& pause) {
    while (Next())
      if (pause()) return false;
    return true;
  }
  void RunToEnd() {
    while (Next()) {
    }
  }

 private:
  using Handle = std::coroutine_handle<promise_type>;
  explicit Resumable(Handle handle) : handle_(handle) {}

  Handle handle_;
};

// Counts units of work between two places to pause.
class Every {
 public:
  explicit Every(size_t interval) : interval_(interval) {}
  bool IsDue(size_t units = 1) {
    if ((units_ += units) < interval_) return false;
    units_ = 0;
    return true;
  }

 private:
  size_t interval_, units_ = 0;
};

// Like std::sort. Many values need as much memory again.
template <typename T, typename Less>
Resumable SortInSteps(std::vector<T>& values, Less less) {
  constexpr size_t kRun = 2048;
  const size_t size = values.size();
  for (size_t begin = 0; begin < size; begin += kRun) {
    if (begin > 0) co_yield {};
    std::sort(values.data() + begin, values.data() + std::min(size, begin + kRun), less);
  }
  std::vector<T> merged;
  for (size_t width = kRun; width < size; width *= 2) {
    merged.reserve(size);
    for (size_t begin = 0; begin < size; begin += 2 * width) {
      const size_t middle = std::min(size, begin + width), end = std::min(size, middle + width);
      for (size_t left = begin, right = middle; merged.size() < end;) {
        const bool takes_right = left == middle || (right < end && less(values[right], values[left]));
        merged.push_back(std::move(values[takes_right ? right++ : left++]));
        if (merged.size() % kRun == 0) co_yield {};
      }
    }
    values.swap(merged);
    merged.clear();
  }
}

}  // namespace tessera
