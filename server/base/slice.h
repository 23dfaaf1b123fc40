// Long work runs in steps. A step checks now and then whether it should pause, and always makes some progress first.
#pragma once

#include <cstddef>
#include <functional>

namespace tessera::search {

using Pause = std::function<bool()>;

// Checks only once for every `interval` units of work, because the check reads a clock.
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

}  // namespace tessera::search
