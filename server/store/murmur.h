// Austin Appleby's MurmurHash2. Redis's HyperLogLogs, filters and sketches store data that depends on it.
#pragma once

#include <cstdint>
#include <cstring>
#include <string_view>

namespace tessera::store {

// Removes up to one word from the front of `text`. Both supported processors are little-endian.
template <typename Word>
Word TakeWord(std::string_view& text) {
  Word word = 0;
  const size_t count = text.size() < sizeof word ? text.size() : sizeof word;
  std::memcpy(&word, text.data(), count);
  text.remove_prefix(count);
  return word;
}

inline uint64_t Murmur64A(std::string_view text, uint64_t seed) {
  constexpr uint64_t kMultiplier = 0xc6a4a7935bd1e995;
  constexpr int kShift = 47;
  uint64_t hash = seed ^ (text.size() * kMultiplier);
  while (text.size() >= 8) {
    uint64_t word = TakeWord<uint64_t>(text) * kMultiplier;
    word ^= word >> kShift;
    hash = (hash ^ (word * kMultiplier)) * kMultiplier;
  }
  if (!text.empty()) hash = (hash ^ TakeWord<uint64_t>(text)) * kMultiplier;
  hash ^= hash >> kShift;
  hash *= kMultiplier;
  return hash ^ (hash >> kShift);
}

inline uint32_t Murmur32(std::string_view text, uint32_t seed) {
  constexpr uint32_t kMultiplier = 0x5bd1e995;
  uint32_t hash = seed ^ static_cast<uint32_t>(text.size());
  while (text.size() >= 4) {
    uint32_t word = TakeWord<uint32_t>(text) * kMultiplier;
    word ^= word >> 24;
    hash = (hash * kMultiplier) ^ (word * kMultiplier);
  }
  if (!text.empty()) hash = (hash ^ TakeWord<uint32_t>(text)) * kMultiplier;
  hash ^= hash >> 13;
  hash *= kMultiplier;
  return hash ^ (hash >> 15);
}

}  // namespace tessera::store
