// The decimal digits of a double, by the Grisu2 algorithm (Florian Loitsch, "Printing Floating-Point Numbers Quickly
// and Accurately with Integers", 2010).
//
// The digits always read back as the same double. For about one double in a thousand they are not the shortest or the
// closest that do. Redis 7.2 prints these digits, and clients and scripts compare the text, so std::to_chars cannot be
// used instead.
#pragma once

#include <array>

namespace tessera::protocol {

// The number is the first `count` digits, read as an integer, times 10^exponent.
struct Decimal {
  std::array<char, 20> digits;
  int count;
  int exponent;
};

// `value` must be finite and greater than zero.
[[nodiscard]] Decimal Grisu2(double value);

}  // namespace tessera::protocol
