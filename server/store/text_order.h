// The order of values by the bytes that a client sees. Members of a sorted set with equal scores have this order, so
// "10" comes before "9".
#pragma once

#include <array>
#include <bit>
#include <cstdint>

#include "server/store/packed.h"

namespace tessera::store {

// The decimal digits of a positive int64, filled up with zeros to 19 places.
inline uint64_t LeftAlignedDigits(uint64_t number) {
  static constexpr auto kPowersOfTen = [] {
    std::array<uint64_t, 20> powers = {1};
    for (size_t i = 1; i < powers.size(); ++i) powers[i] = 10 * powers[i - 1];
    return powers;
  }();
  const auto estimate = static_cast<size_t>(std::bit_width(number)) * 1233 / 4096;  // log10(2)
  const size_t digits = estimate + (number >= kPowersOfTen[estimate]);
  return number * kPowersOfTen[19 - digits];
}

inline bool IsTextBefore(const Unpacked& a, const Unpacked& b) {
  // Members are often IDs, and these need not be rendered.
  if (a.integer > 0 && b.integer > 0) {
    const uint64_t a_digits = LeftAlignedDigits(static_cast<uint64_t>(a.integer));
    const uint64_t b_digits = LeftAlignedDigits(static_cast<uint64_t>(b.integer));
    return a_digits != b_digits ? a_digits < b_digits : a.integer < b.integer;
  }
  IntScratch a_text, b_text;
  return a.Text(a_text) < b.Text(b_text);
}

}  // namespace tessera::store
