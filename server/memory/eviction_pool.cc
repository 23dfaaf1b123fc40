#include "server/memory/eviction_pool.h"

#include <algorithm>

#include "server/store/prefetch_line.h"

namespace tessera {

bool EvictionPool::is_random() const {
  using enum config::MaxmemoryPolicy;
  return config_.maxmemory_policy == kAllKeysRandom || config_.maxmemory_policy == kVolatileRandom;
}

uint64_t EvictionPool::CountEvictable() const {
  uint64_t keys = 0;
  for (int i = 0; i < keyspace_.database_count(); ++i) keys += CountEvictable(keyspace_.db(i));
  return keys;
}

void EvictionPool::SpareRecentWrites(bool on) {
  if (!on) recent_writes_.reset();
  if (on && !recent_writes_) recent_writes_.emplace(keyspace_);
}

EvictionPool::Victim EvictionPool::Take(bool awaits_locked_keys) {
  constexpr int kRefillsMax = 16;
  for (int refills = 0; refills < kRefillsMax; ++refills) {
    if ((takes_left_ == 0 || pool_.empty()) && !Refill()) return {Found::kNone};
    while (!pool_.empty()) {
      const Candidate best = pool_.back();
      pool_.pop_back();
      if (best.db >= keyspace_.database_count()) continue;
      if (keyspace_.IsLocked(best.db, best.slot)) {
        if (awaits_locked_keys && !is_random()) return {Found::kNotYet};
        continue;
      }
      const store::EntryRef entry = keyspace_.db(best.db).PeekByHash(best.slot, best.hash);
      if (!entry || (only_volatile() && !entry.has_expiry())) continue;
      if (!is_random() && Score(entry) < best.score) continue;  // it was used since it was sampled
      // The newest keys stay, unless several samplings have found no others.
      if (refills < kRefillsMax / 2 && IsRecent(best)) continue;
      --takes_left_;
      return {Found::kYes, best.db, {entry.key(), best.hash, best.slot}};
    }
  }
  return {Found::kNotYet};
}

bool EvictionPool::IsRecent(const Candidate& candidate) const {
  constexpr uint64_t kShareOfKeys = 8;
  const uint64_t writes = keyspace_.db(candidate.db).size() / kShareOfKeys + 1;
  return recent_writes_ && recent_writes_->IsAmongLast(writes, candidate.hash);
}

bool EvictionPool::Refill() {
  constexpr uint64_t kKeysPerEviction = 256, kSamplesMax = 1 << 16;
  constexpr size_t kLineBytes = 64, kUsualLines = 5;
  const uint64_t keys = CountEvictable();
  if (keys == 0) return false;
  takes_left_ = batch_ = std::clamp<size_t>(keys / kKeysPerEviction, 1, kBatchMax);
  const uint64_t factor = keyspace_.access_policy() == store::AccessPolicy::kAdaptive ? 2 : 1;
  const uint64_t wanted = batch_ * (is_random() ? 1 : static_cast<uint64_t>(config_.maxmemory_samples) * factor);
  for (int i = 0; i < keyspace_.database_count(); ++i) {
    store::Database& db = keyspace_.db(i);
    // More samples than keys would draw the same ones again.
    const size_t count = std::min({wanted, CountEvictable(db) * 2, kSamplesMax});
    db.Sample({count, only_volatile(), /*by_bucket=*/wanted >= 4 * batch_}, samples_);
    // The adaptive score reads the value's length, which may be in the next cache line.
    if (factor != 1)
      for (const store::EntryRef entry : samples_) store::PrefetchLine(entry.block() + kLineBytes / 2);
    // In their own order, equal scores would empty whole buckets.
    constexpr size_t kStride = 5;
    for (size_t first = 0; first < kStride; ++first)
      for (size_t at = first; at < samples_.size(); at += kStride)
        Offer({is_random() ? random_() : Score(samples_[at]), samples_[at], i});
  }
  for (Candidate& candidate : pool_) {
    if (!candidate.entry) continue;
    // A new key will soon take this block.
    for (size_t line = 1; line < kUsualLines; ++line) store::PrefetchLine(candidate.entry.block() + line * kLineBytes);
    const store::KeyRef key = keyspace_.Prepare(std::exchange(candidate.entry, {}).key());
    candidate.hash = key.hash();
    candidate.slot = key.slot();
  }
  return true;
}

// Among equal scores, the earlier candidate goes first.
inline void EvictionPool::Offer(const Candidate& candidate) {
  constexpr size_t kSpareCandidates = 15;
  const bool is_full = pool_.size() >= batch_ + kSpareCandidates;
  if (is_full && candidate.score <= pool_.front().score) return;
  if (!is_full) pool_.insert(pool_.begin(), candidate);
  size_t at = 0;
  for (; at + 1 < pool_.size() && pool_[at + 1].score < candidate.score; ++at) pool_[at] = pool_[at + 1];
  pool_[at] = candidate;
}

inline uint64_t EvictionPool::Score(store::EntryRef entry) const {
  using enum config::MaxmemoryPolicy;
  switch (config_.maxmemory_policy) {
    case kVolatileTtl:
      return UINT64_MAX - static_cast<uint64_t>(entry.expiry_ms());
    case kAllKeysLfu:
    case kVolatileLfu:
      return UINT8_MAX - keyspace_.Frequency(entry);
    case kAllKeysAdaptive:
    case kVolatileAdaptive:
      return keyspace_.usage_clock().Coldness(entry.access_bits(), entry.TotalBytes());
    default:
      return keyspace_.IdleSeconds(entry);
  }
}

}  // namespace tessera
