// Decides when an interpreter must collect garbage, and when a script has run out of memory.
//
// Lua cannot collect garbage inside an allocation. An allocation may therefore exceed the limit. The
// interpreter then collects before the next instruction, and fails the script only if the live data exceeds the limit.
// Allocations are refused at twice the limit: that leaves room for any step that would fit without the garbage.
#pragma once

#include <algorithm>
#include <cstddef>

namespace tessera::scripting {

class MemoryBudget {
 public:
  // The range of the limit, unless the container is too small.
  static constexpr size_t kLimitMin = size_t{64} << 20, kLimitMax = size_t{2} << 30;
  // The largest string, table or source text. Filling one cannot be interrupted.
  static constexpr size_t kBlockMax = size_t{512} << 20;

  struct Server {
    size_t maxmemory = 0;           // 0: no limit
    size_t usable = 0;              // the container's limit or the machine's memory; 0: unknown
    size_t data = 0;                // used memory without the interpreters
    size_t other_interpreters = 0;  // their memory
  };
  static size_t LimitFor(const Server& server) {
    const size_t wanted = server.maxmemory == 0 ? kLimitMax : std::clamp(server.maxmemory, kLimitMin, kLimitMax);
    if (server.usable == 0) return wanted;
    // Functions keep memory between calls, so leave room for the data to grow to maxmemory.
    const size_t data = std::max(server.data, std::min(server.maxmemory, server.usable / 5 * 4));
    const size_t free = server.usable - std::min(server.usable, data + server.other_interpreters);
    // Twice the limit must fit. Small scripts must run even on a full server.
    return std::min(wanted, std::max(free / 5 * 2, server.usable / 32));
  }

  size_t used() const { return used_; }
  // The memory in use after the last collection.
  size_t live() const { return live_; }
  size_t limit() const { return limit_; }
  size_t ceiling() const { return 2 * limit_; }
  // How much may be allocated within the limit.
  size_t free() const { return limit_ - std::min(limit_, used_); }

  void set_limit(size_t limit) {
    limit_ = limit;
    live_ = std::min(live_, used_);
  }
  void OnResized(size_t old_size, size_t new_size) { used_ += new_size - old_size; }
  void OnCollected() { live_ = used_; }

  bool AllowsGrowth(size_t old_size, size_t new_size) const {
    return new_size <= std::min(kBlockMax, limit_) && used_ + (new_size - old_size) <= ceiling();
  }
  bool Fits(size_t more) const { return used_ + more <= limit_; }
  // The margin keeps a script whose live data is just below the limit from collecting after every allocation.
  bool NeedsCollection(size_t more) const {
    return !Fits(more) && used_ + more > std::min(live_ + limit_ / 16, ceiling());
  }
  // Whether to collect after a script. Less garbage than this is left to the incremental collector.
  bool HasMuchGarbage() const { return used_ > live_ + std::max(kGarbageMax, live_); }

  static constexpr size_t kGarbageMax = size_t{1} << 20;

 private:
  size_t used_ = 0, live_ = 0, limit_ = kLimitMax;
};

}  // namespace tessera::scripting
