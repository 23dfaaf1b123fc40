// Chooses the keys to evict, as maxmemory-policy says. Like Redis, it takes maxmemory-samples keys of each database for
// each eviction, and keeps the best candidates in a pool. A large keyspace is sampled for many evictions at once, so
// that the cache misses overlap. Loop thread.
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <vector>

#include "server/config/config.h"
#include "server/memory/recent_writes.h"
#include "server/store/keyspace.h"

namespace tessera {

class EvictionPool {
 public:
  EvictionPool(const config::Config& config, store::Keyspace& keyspace) : config_(config), keyspace_(keyspace) {}

  enum class Found : uint8_t { kYes, kNone, kNotYet };
  struct Victim {
    Found found = Found::kNone;
    int db = 0;
    store::KeyRef key = {};  // its text is the entry's own
  };
  // With `awaits_locked_keys`, the result is kNotYet if the best candidate is locked.
  Victim Take(bool awaits_locked_keys);

  // The keys that the policy may evict.
  uint64_t CountEvictable() const;
  // Whether there were thousands of those at the last sampling.
  bool has_many_keys() const { return batch_ == kBatchMax; }
  void SpareRecentWrites(bool on);
  // The scores of another policy mean something else.
  void Clear() { pool_.clear(); }

 private:
  static constexpr size_t kBatchMax = 32;

  struct Candidate {
    uint64_t score;         // the higher, the sooner it goes
    store::EntryRef entry;  // only during Refill, which then sets the hash and the slot
    int db;
    uint16_t slot = 0;
    uint64_t hash = 0;
  };

  bool only_volatile() const { return config::EvictsOnlyVolatile(config_.maxmemory_policy); }
  bool is_random() const;
  uint64_t CountEvictable(const store::Database& db) const { return only_volatile() ? db.volatile_count() : db.size(); }
  // Returns false if there are no evictable keys.
  bool Refill();
  void Offer(const Candidate& candidate);
  uint64_t Score(store::EntryRef entry) const;
  bool IsRecent(const Candidate& candidate) const;

  const config::Config& config_;
  store::Keyspace& keyspace_;
  std::vector<Candidate> pool_;  // ascending by score
  size_t batch_ = 1;             // the last sampling was for so many evictions
  size_t takes_left_ = 0;        // until the next one
  std::vector<store::EntryRef> samples_;
  std::optional<RecentWrites> recent_writes_;
  std::minstd_rand random_;  // NOLINT: the choice need not be unpredictable
};

}  // namespace tessera
