#include "cluster/colocation/usage.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace tessera::cluster::colocation {
namespace {

constexpr Millis kWindowMs = 3000, kRecentMs = 300'000;
constexpr int kBucketBits = 10;
constexpr size_t kPeaksMax = 1024, kRequestSlotsMax = 1024;
// It is low, because a queue's requests are spread over several patterns and nodes.
constexpr uint32_t kPatternRequestsPerSMin = 2;
// A fixed slot is used several times as often as the average slot, and not far less than any other of its request.
constexpr uint32_t kFixedOverAverage = 4, kBusiestOverFixed = 16;
// A pattern must explain this fraction of the uses of one of its slots. Popular keys also meet by chance.
constexpr uint32_t kPatternShareDivisor = 10;
// A long request with random keys often has the same few popular ones.
constexpr size_t kChanceSlotsMax = 3;

}  // namespace

void Usage::Count(Millis now, std::span<const Slot> slots) {
  if (slots.size() < 2 || slots.size() > kRequestSlotsMax) return;
  if (uses_.empty() || now - window_began_ms_ >= kWindowMs) BeginWindow(now);
  uint32_t busiest = 0;
  for (const Slot slot : slots) {
    if (uses_[slot] < UINT16_MAX) ++uses_[slot];
    busiest = std::max<uint32_t>(busiest, previous_uses_[slot]);
  }
  const uint32_t uses_min = std::max(fixed_uses_min_, busiest / kBusiestOverFixed);
  pattern_.clear();
  for (const Slot slot : slots)
    if (previous_uses_[slot] >= uses_min) pattern_.push_back(slot);
  const bool may_be_chance = pattern_.size() <= kChanceSlotsMax && 2 * pattern_.size() < slots.size();
  if (pattern_.size() >= 2 && pattern_.size() <= kGroupSlotsMax && !may_be_chance) CountPattern();
}

// Patterns that collide cancel each other out, so the most frequent one keeps the bucket. The hash differs in each
// window, so that no collision lasts.
void Usage::CountPattern() {
  constexpr uint64_t kMultiplier = 0x9e3779b97f4a7c15;
  uint64_t hash = static_cast<uint64_t>(window_began_ms_) * kMultiplier;
  for (const Slot slot : pattern_) hash = (hash ^ (hash >> 32) ^ slot) * kMultiplier;
  Bucket& bucket = buckets_[hash >> (64 - kBucketBits)];
  if (bucket.count == 0) bucket.pattern = pattern_;
  if (bucket.pattern == pattern_) {
    ++bucket.count;
  } else {
    --bucket.count;
  }
}

std::map<Usage::Pattern, uint32_t> Usage::FrequentPatterns(Millis duration_ms) const {
  std::map<Pattern, uint32_t> rates;
  for (const Bucket& bucket : buckets_) {
    const auto rate = static_cast<uint32_t>(int64_t{bucket.count} * 1000 / duration_ms);
    const auto is_explained = [&](Slot slot) { return bucket.count >= uses_[slot] / kPatternShareDivisor; };
    if (rate >= kPatternRequestsPerSMin && std::ranges::any_of(bucket.pattern, is_explained))
      rates[bucket.pattern] = rate;
  }
  return rates;
}

// A peak stands while the rate is near it. So a steady load does not change what the node reports.
void Usage::Remember(Millis now, const Pattern& pattern, uint32_t requests_per_s) {
  if (peaks_.size() >= kPeaksMax && !peaks_.contains(pattern)) {
    const auto rarest =
        std::ranges::min_element(peaks_, {}, [](const auto& entry) { return entry.second.requests_per_s; });
    if (rarest->second.requests_per_s >= requests_per_s) return;
    peaks_.erase(rarest);
  }
  Peak& peak = peaks_[pattern];
  if (requests_per_s >= peak.requests_per_s / 2) peak = {std::max(peak.requests_per_s, requests_per_s), now};
}

void Usage::BeginWindow(Millis now) {
  std::erase_if(peaks_, [now](const auto& entry) { return now - entry.second.seen_ms > kRecentMs; });
  std::map<Pattern, uint32_t> rates = FrequentPatterns(now - window_began_ms_);
  for (const auto& [pattern, rate] : rates)
    if (previous_rates_.contains(pattern)) Remember(now, pattern, rate);
  previous_rates_ = std::move(rates);
  Groups patterns;
  for (const auto& [pattern, peak] : peaks_) patterns.push_back({pattern, peak.requests_per_s});
  recent_ = JoinBusiestFirst(std::move(patterns));

  constexpr uint32_t kUsesMin = kPatternRequestsPerSMin * kWindowMs / 1000;
  const uint32_t all_uses = std::accumulate(uses_.begin(), uses_.end(), uint32_t{0});
  fixed_uses_min_ = kUsesMin + all_uses / (kSlotCount / kFixedOverAverage);
  previous_uses_.swap(uses_);
  previous_uses_.resize(kSlotCount);
  uses_.assign(kSlotCount, 0);
  buckets_.assign(size_t{1} << kBucketBits, {});
  window_began_ms_ = now;
}

Groups Usage::Recent(Millis now) const { return now - window_began_ms_ > kRecentMs ? Groups() : recent_; }

}  // namespace tessera::cluster::colocation
