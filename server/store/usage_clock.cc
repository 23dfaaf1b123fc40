#include "server/store/usage_clock.h"

#include <algorithm>
#include <utility>

namespace tessera::store {
namespace {

constexpr int kUsageCountBits = 3;
constexpr uint32_t kUsageCountMax = (1U << kUsageCountBits) - 1;
constexpr uint32_t kUsageTimeMask = (1U << (24 - kUsageCountBits)) - 1;

// A slot of the history has the count, this bit, and a fingerprint.
constexpr uint32_t kWasFrequentBit = 1U << kUsageCountBits;
constexpr int kFingerprintShift = kUsageCountBits + 1;

// Never 0.
uint32_t UsageFingerprint(uint64_t hash) {
  constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
  constexpr int kBits = 16 - kFingerprintShift;
  return std::max(1U, static_cast<uint32_t>(hash * kGoldenRatio >> (64 - kBits)));
}

}  // namespace

uint32_t UsageClock::OnInsert(uint64_t hash, uint64_t items) {
  items_ = std::max<uint64_t>(items, kTurnoverTicks);
  Advance(kTurnoverTicks);
  uint16_t* slot = HistorySlot(hash);
  if (slot == nullptr || uint32_t{*slot} >> kFingerprintShift != UsageFingerprint(hash)) return BitsWithCount(0);
  const uint32_t remembered = std::exchange(*slot, uint16_t{0});
  ++OutcomesOf(remembered).returned;
  return BitsWithCount(CountOf(remembered) + 1);
}

void UsageClock::OnDisplace(uint64_t items) {
  uint64_t steps = std::min(items, items_) * kTurnoverTicks;
  for (; steps > items_; steps -= items_) Advance(items_);
  Advance(steps);
}

uint32_t UsageClock::OnUse(uint32_t bits) {
  constexpr uint32_t kUsesPerInsert = 64;
  constexpr uint32_t kBurstTicks = kTurnoverTicks / 32;
  Advance(kTurnoverTicks / kUsesPerInsert);
  return BitsWithCount(CountOf(bits) + (AgeOf(bits) < kBurstTicks ? 0 : 1));
}

void UsageClock::OnEvict(uint64_t hash, uint32_t bits) {
  constexpr uint64_t kSlotsPerItem = 2;
  constexpr uint64_t kHistorySlotsMax = (4 << 20) / sizeof(uint16_t);
  // Resizing clears the history, so it waits until the cache has doubled or halved.
  if (const uint64_t span = items_ * kSlotsPerItem; span > history_span_ * 2 || span < history_span_ / 2) {
    history_ = std::vector<uint16_t>(std::min(span, kHistorySlotsMax));
    history_span_ = span;
  }
  uint16_t* slot = HistorySlot(hash);
  if (slot == nullptr) return;
  // In a feed, every item has a high count before it fades. So "frequent" is relative to the other evicted items.
  constexpr uint32_t kFrequentCountMin = 2;
  const uint32_t count = CountOf(bits);
  mean_evicted_count_ += (count - mean_evicted_count_) / kTurnoverTicks;
  const bool is_frequent = count >= kFrequentCountMin && count > mean_evicted_count_;
  *slot =
      static_cast<uint16_t>(UsageFingerprint(hash) << kFingerprintShift | (is_frequent ? kWasFrequentBit : 0) | count);
  ++OutcomesOf(*slot).evicted;
  evicted_since_tick_ = true;
}

uint32_t UsageClock::BitsWithCount(uint32_t count) const {
  return now_ << kUsageCountBits | std::min(count, kUsageCountMax);
}

uint32_t UsageClock::CountOf(uint32_t bits) { return bits & kUsageCountMax; }

uint64_t UsageClock::Coldness(uint32_t bits, size_t bytes) const {
  constexpr uint32_t kYoungTicks = kTurnoverTicks / 8;
  constexpr uint32_t kFractionsPerTick = 256;  // keeps the quotient precise, and above the result for any young item
  const uint32_t age = AgeOf(bits);
  if (age < kYoungTicks) return age;
  const uint32_t uses = CountOf(bits) + 1;
  const uint32_t overdue = age - std::min(age, static_cast<uint32_t>(grace_ticks_));
  const uint64_t weighted_age = std::max(age * kFractionsPerTick / (uses * uses), overdue * kFractionsPerTick);
  return weighted_age * std::clamp<uint64_t>(bytes, 1, UINT32_MAX);
}

uint32_t UsageClock::AgeOf(uint32_t bits) const { return (now_ - (bits >> kUsageCountBits)) & kUsageTimeMask; }

void UsageClock::Advance(uint64_t steps) {
  steps_ += steps;
  if (steps_ < items_) return;
  steps_ %= items_;
  now_ = (now_ + 1) & kUsageTimeMask;
  if (std::exchange(evicted_since_tick_, false)) AdaptGrace();
}

void UsageClock::AdaptGrace() {
  constexpr double kChangePerTick = 2.0 / kTurnoverTicks;
  constexpr double kGraceMin = kTurnoverTicks / 64.0;
  constexpr double kGraceMax = kTurnoverTicks * 32.0;
  // The added terms make the two rates equal while there is no evidence.
  const double rare_rate = (rare_.returned + 1) / (rare_.evicted + 1);
  // A frequently used item that returns tends to bring more hits. But if most of the rare ones return, they are new
  // items that were evicted before they could collect their uses, and the period must adapt quickly. The factors
  // were chosen with bench/eviction.
  const double lost_newcomers = rare_.returned / (std::max(rare_.evicted, rare_.returned) + 1);
  const double weight = 1.3 - 0.75 * lost_newcomers;
  const double frequent_rate = weight * (frequent_.returned + 1) / (frequent_.evicted + 1 / rare_rate);
  const double pace = kChangePerTick * (1 + 4 * lost_newcomers * lost_newcomers);
  const double change = grace_ticks_ * pace * (frequent_rate - rare_rate) / (frequent_rate + rare_rate);
  // Coldness would fall if the period grew faster than the ages.
  grace_ticks_ = std::clamp(grace_ticks_ + std::min(change, 1.0), kGraceMin, kGraceMax);
  for (Outcomes* outcomes : {&rare_, &frequent_}) {
    outcomes->evicted -= outcomes->evicted / kTurnoverTicks;
    outcomes->returned -= outcomes->returned / kTurnoverTicks;
  }
}

uint16_t* UsageClock::HistorySlot(uint64_t hash) {
  if (history_.empty()) return nullptr;
  const uint64_t index = hash % history_span_;
  return index < history_.size() ? &history_[index] : nullptr;
}

UsageClock::Outcomes& UsageClock::OutcomesOf(uint32_t slot) {
  return (slot & kWasFrequentBit) != 0 ? frequent_ : rare_;
}

}  // namespace tessera::store
