// Ranks the items of a cache by how cold they are, for the adaptive eviction policies and for moving values to disk.
//
// Each item stores 24 bits: the time of its last use, and a count of uses from 0 to 7. Any 24 bits are valid.
//
// - Time is measured in traffic. The clock ticks 256 times per turnover, which is as many inserts as the cache has
//   items. Uses advance it too, but more slowly. Ages wrap around after 8,192 turnovers.
// - Coldness is age * size / (count + 1)^2. A burst of uses counts once, and items that were just used go last.
// - A history remembers the counts of evicted items, so an item that returns soon continues its count. The first
//   eviction allocates it: about 4 bytes per item, and at most 4 MiB.
// - The count takes at most a grace period off the age. The period shrinks while rarely used items return from eviction
//   more often than frequently used ones, and grows otherwise. The order thus approaches LRU if the working set shifts.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace tessera::store {

class UsageClock {
 public:
  // An item enters a cache that holds `items` in all. Returns the item's bits.
  uint32_t OnInsert(uint64_t hash, uint64_t items);
  // A large item displaces so many others, and time passes as if they had been inserted.
  void OnDisplace(uint64_t items);
  // Returns the item's new bits. Does not allocate.
  uint32_t OnUse(uint32_t bits);
  // An item leaves for lack of memory. Do not call this for one that is deleted or expires.
  void OnEvict(uint64_t hash, uint32_t bits);

  // The bits of an item that was used just now. The count is clamped.
  uint32_t BitsWithCount(uint32_t count) const;
  static uint32_t CountOf(uint32_t bits);

  // The highest goes first. It does not fall while the item is unused, until its age wraps around.
  uint64_t Coldness(uint32_t bits, size_t bytes) const;

 private:
  static constexpr uint32_t kTurnoverTicks = 256;

  // Decaying sums that cover about one turnover.
  struct Outcomes {
    double evicted = 0;
    double returned = 0;
  };

  uint32_t AgeOf(uint32_t bits) const;
  void Advance(uint64_t steps);
  void AdaptGrace();
  // Null if the history does not cover this hash.
  uint16_t* HistorySlot(uint64_t hash);
  Outcomes& OutcomesOf(uint32_t slot);

  uint32_t now_ = 0;
  uint64_t steps_ = 0;               // since the last tick; a tick takes `items_` steps
  uint64_t items_ = kTurnoverTicks;  // never fewer, so that an insert is at most one tick

  std::vector<uint16_t> history_;  // a fingerprint and a count, or 0
  uint64_t history_span_ = 0;      // the size without the limit: a large cache remembers only a sample of the hashes

  double grace_ticks_ = 4 * kTurnoverTicks;
  double mean_evicted_count_ = 0;
  Outcomes rare_;
  Outcomes frequent_;
  bool evicted_since_tick_ = false;
};

}  // namespace tessera::store
