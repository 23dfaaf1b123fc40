// The counts and times of FT.PROFILE. A query without a profile has null meters, and does not read the clock.
#pragma once

#include <cstdint>

#include "server/base/clock.h"

namespace tessera::search {

struct Meter {
  uint64_t count = 0;
  int64_t time_us = 0;
};

// Adds its lifetime to a meter. Many spans are shorter than a microsecond, but their rounding evens out in the sum.
class Stopwatch {
 public:
  explicit Stopwatch(Meter* meter) : meter_(meter), start_us_(meter != nullptr ? MonotonicUs() : 0) {}
  Stopwatch(const Stopwatch&) = delete;
  ~Stopwatch() {
    if (meter_ != nullptr) meter_->time_us += MonotonicUs() - start_us_;
  }

 private:
  Meter* const meter_;
  const int64_t start_us_;
};

}  // namespace tessera::search
