// How long the calls of a command took: counts by duration, exact to 1 in 128, up to a second. The classes are those of
// HdrHistogram (http://hdrhistogram.org) for nanoseconds and two significant digits, which Redis reports from.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <vector>

namespace tessera {

class LatencyHistogram {
 public:
  [[gnu::always_inline]] void Add(int64_t duration_us, uint64_t calls = 1) {
    // Most commands take less than a microsecond.
    const size_t at = duration_us == 0 ? ClassOf(0) : ClassOf(duration_us * 1000);
    if (at >= counts_.size()) [[unlikely]]
      GrowTo(at);
    counts_[at] += calls;
    total_ += calls;
  }

  // The duration in microseconds that `percent` of the calls did not exceed.
  double Percentile(double percent) const {
    const auto wanted = std::max<uint64_t>(1, static_cast<uint64_t>(percent / 100 * static_cast<double>(total_) + 0.5));
    uint64_t seen = 0;
    for (size_t i = ClassOf(0); i < counts_.size(); i = NextUsedClass(i))
      if ((seen += counts_[i]) >= wanted) return static_cast<double>(TopNs(i)) / 1000;
    return 0;
  }

  // Calls visit(top_ns, calls) for 1024 ns and each doubling of it that has calls of its own: `calls` took no longer.
  template <typename Visit>
  void ForEachDoubling(const Visit& visit) const {
    uint64_t seen = 0, told = 0;
    size_t at = 0;
    for (int64_t ns = 1024; told < total_; ns *= 2) {
      const size_t last = ClassOf(ns);
      for (; at <= last && at < counts_.size(); ++at) seen += counts_[at];
      if (seen == told) continue;
      visit(TopNs(last), seen);
      told = seen;
    }
  }

  // A small copy, which is exact to 1 in 8. Its counts may wrap around.
  using Coarse = std::vector<uint32_t>;
  Coarse Coarsened() const {
    Coarse coarse(counts_.size() / kClassesPerCoarse + 1);
    for (size_t i = 0; i < counts_.size(); ++i) coarse[i / kClassesPerCoarse] += static_cast<uint32_t>(counts_[i]);
    return coarse;
  }

  // The percentile of the calls since that copy was made.
  int64_t PercentileSince(const Coarse& before, uint64_t percent) const {
    Coarse added = Coarsened();
    uint64_t calls = 0, seen = 0;
    for (size_t i = 0; i < added.size(); ++i) {
      if (i < before.size()) added[i] -= before[i];
      calls += added[i];
    }
    for (size_t i = 0; i < added.size(); ++i) {
      seen += added[i];
      if (seen * 100 >= calls * percent) return TopNs((i + 1) * kClassesPerCoarse - 1) / 1000;
    }
    return 0;
  }

 private:
  static constexpr size_t kClassesPerCoarse = 16;
  static constexpr int64_t kMaxNs = 1'000'000'000;
  static constexpr int64_t kUsualNs = 1'000'000;  // up to here the first call takes the memory

  [[gnu::noinline]] void GrowTo(size_t at) { counts_.resize(std::max(at, ClassOf(kUsualNs)) + 1); }
  // Below 256 each has its own; above, the first eight bits decide.
  static size_t ClassOf(int64_t ns) {
    const auto value = static_cast<uint64_t>(std::clamp<int64_t>(ns, 1, kMaxNs));
    const int shift = std::max(0, static_cast<int>(std::bit_width(value)) - 8);
    return static_cast<size_t>(shift) * 128 + (value >> shift);
  }
  static int64_t TopNs(size_t at) {
    const size_t shift = at < 256 ? 0 : at / 128 - 1;
    return static_cast<int64_t>(((at - shift * 128 + 1) << shift) - 1);
  }
  // Durations are whole microseconds, so most of the low classes stay empty.
  static size_t NextUsedClass(size_t at) {
    constexpr size_t kAllUsedFrom = 11 * 128;  // 131 microseconds
    return at >= kAllUsedFrom ? at + 1 : ClassOf((TopNs(at) / 1000 + 1) * 1000);
  }

  std::vector<uint64_t> counts_;
  uint64_t total_ = 0;
};

}  // namespace tessera
