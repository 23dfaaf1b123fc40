// Long work runs in slices, so that the event loop can serve clients in between.
//
// The owner of the work starts a Slice, whose length is kSliceUs or follows from a SliceBudget. Code that does not know
// about time gets a Pause instead. Work always makes some progress before its first check, so that it ends even if
// every slice is over at once.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>

#include "server/base/clock.h"

namespace tessera {

inline constexpr int64_t kSliceUs = 1000;

// The length of a slice for work that must keep up with clients without delaying an idle server's next request.
struct SliceBudget {
  int64_t min_us = 0, max_us = 0;  // the maximum wins if it is the smaller one
  // Between these limits, the work and the rest of the loop divide the time in this ratio.
  int64_t own_share = 1, others_share = 1;

  // `others_us` is the time that the rest of the loop has used since the previous slice.
  constexpr int64_t LengthUs(int64_t others_us) const {
    return std::min(std::max(min_us, others_us * own_share / others_share), max_us);
  }
};

// A span of monotonic time.
class Slice {
 public:
  explicit Slice(int64_t begin_us = MonotonicUs(), int64_t length_us = kSliceUs)
      : begin_us_(begin_us), length_us_(length_us) {}

  bool IsOver() const { return IsOverAt(MonotonicUs()); }
  bool IsOverAt(int64_t now_us) const { return now_us - begin_us_ >= length_us_; }

 private:
  int64_t begin_us_, length_us_;
};

// Returns true if the work should return to its caller now.
using Pause = std::function<bool()>;

// Calls `pause` only once for every `interval` units of work, because it reads a clock. `pause` must outlive the pacer.
class Pacer {
 public:
  Pacer(const Pause& pause, size_t interval) : pause_(pause), interval_(interval) {}

  // Call it after each unit of work.
  bool ShouldPause() {
    if (++units_ < interval_) return false;
    units_ = 0;
    return pause_();
  }

 private:
  const Pause& pause_;
  const size_t interval_;
  size_t units_ = 0;
};

}  // namespace tessera
