// Estimates how often each key was used lately, in one or two bytes per key and whatever the eviction policy is.
//
// A key has two counters in one cache line, and the lower one counts. Each use halves one other counter. So the
// counters stay low if all keys are used equally often, however busy the server is.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <vector>

namespace tessera {

class AccessSketch {
 public:
  size_t size() const { return counters_.size(); }
  // It forgets the uses if it must change its size.
  void Fit(uint64_t keys) {
    const size_t wanted = std::bit_ceil(std::clamp<size_t>(keys, kSizeMin, kSizeMax));
    if (wanted > size() || wanted * 4 <= size()) counters_ = std::vector<uint8_t>(wanted);
  }

  int Count(uint64_t hash) const { return std::min(counters_[First(hash)], counters_[Second(hash)]); }
  // Returns the new count.
  int Add(uint64_t hash) {
    Age(1);
    const int count = std::min(Count(hash) + 1, kCountMax);
    for (const size_t place : {First(hash), Second(hash)})
      if (counters_[place] < count) counters_[place] = static_cast<uint8_t>(count);
    return count;
  }
  // Halves the next so many counters.
  void Age(size_t counters) {
    for (; counters > 0; --counters) counters_[next_++ & (size() - 1)] >>= 1;
  }

 private:
  static constexpr size_t kSizeMin = 4096, kSizeMax = 16 << 20;
  static constexpr int kCountMax = 15;

  size_t First(uint64_t hash) const { return hash & (size() - 1); }
  size_t Second(uint64_t hash) const { return First(hash) ^ (hash >> 26 & 63); }

  std::vector<uint8_t> counters_ = std::vector<uint8_t>(kSizeMin);
  size_t next_ = 0;
};

}  // namespace tessera
