// A counter for each second of the last minute. The times are seconds of the steady clock.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

namespace tessera {

class LastMinute {
 public:
  static constexpr int64_t kSeconds = 60;

  void Add(int64_t now_s, int64_t amount) {
    for (int64_t second = std::max(last_s_, now_s - kSeconds) + 1; second <= now_s; ++second)
      amounts_[IndexOf(second)] = 0;
    last_s_ = std::max(last_s_, now_s);
    amounts_[IndexOf(last_s_)] += amount;
  }

  // `seconds` includes the present one.
  int64_t Sum(int64_t now_s, int64_t seconds = kSeconds) const {
    int64_t sum = 0;
    for (int64_t age = 0; age < seconds; ++age) sum += At(now_s - age);
    return sum;
  }

  // The number of seconds with an amount. It tells a lasting condition from a burst.
  int64_t CountSeconds(int64_t now_s) const {
    int64_t count = 0;
    for (int64_t age = 0; age < kSeconds; ++age) count += At(now_s - age) != 0 ? 1 : 0;
    return count;
  }

 private:
  static size_t IndexOf(int64_t second) { return static_cast<size_t>(second % kSeconds); }
  int64_t At(int64_t second) const {
    return second < 0 || second > last_s_ || second <= last_s_ - kSeconds ? 0 : amounts_[IndexOf(second)];
  }

  int64_t last_s_ = 0;
  std::array<int64_t, kSeconds> amounts_ = {};
};

}  // namespace tessera
