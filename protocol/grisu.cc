#include "protocol/grisu.h"

#include <bit>
#include <cstddef>
#include <cstdint>

namespace tessera::protocol {
namespace {

// significand * 2^exponent
struct WideFloat {
  uint64_t significand;
  int exponent;
};

WideFloat Normalized(WideFloat x) {
  const int shift = std::countl_zero(x.significand);
  return {x.significand << shift, x.exponent - shift};
}

// The upper half of the product, rounded to nearest.
uint64_t RoundedProduct(uint64_t a, uint64_t b) {
  return static_cast<uint64_t>((static_cast<unsigned __int128>(a) * b + (uint64_t{1} << 63)) >> 64);
}

// The table holds 10^-348, 10^-340, ..., 10^340, each rounded to 64 bits.
constexpr int kFirstPower = -348;
constexpr int kPowerStep = 8;
constexpr int kPowerCount = 87;

constexpr std::array<WideFloat, kPowerCount> kCachedPowers = [] {
  // With more than 120 bits, the errors of all steps together stay far below the bit that decides the rounding.
  std::array<WideFloat, kPowerCount> powers{};
  for (const int direction : {-1, 1}) {
    unsigned __int128 significand = 1;
    int exponent = 0;
    for (int power = 0; power >= kFirstPower && power < kFirstPower + kPowerCount * kPowerStep; power += direction) {
      for (; significand >> 124 != 0; ++exponent) significand >>= 1;
      for (; significand >> 123 == 0; --exponent) significand <<= 1;
      if ((power - kFirstPower) % kPowerStep == 0) {
        powers[(power - kFirstPower) / kPowerStep] = {static_cast<uint64_t>(((significand >> 59) + 1) >> 1),
                                                      exponent + 60};
      }
      significand = direction > 0 ? significand * 10 : significand / 10;
    }
  }
  return powers;
}();

// The bits behind the point after a number with this exponent is multiplied by the power.
constexpr int FractionBits(int exponent, int power_index) {
  return -(exponent + kCachedPowers[power_index].exponent + 64);
}

// The smallest power that leaves at most 60 bits behind the point, so that the fraction can be multiplied by ten.
// Sometimes the next power would do as well, but it gives other digits than Redis prints.
constexpr int PowerIndex(int exponent) {
  const int least_power = -(((exponent + 61) * 78913) >> 18);  // 78913 / 2^18 is log10(2)
  return (least_power - kFirstPower + kPowerStep - 1) / kPowerStep;
}

// With at least 32 bits behind the point, the whole part fits into 32 bits.
static_assert([] {
  for (int exponent = -1074 - 63; exponent <= 1023 - 63; ++exponent) {
    const int index = PowerIndex(exponent);
    const int bits = FractionBits(exponent, index);
    if (bits < 32 || bits > 60 || FractionBits(exponent, index - 1) <= 60) return false;
  }
  return true;
}());

// Lowers the last digit while that brings the digits closer to the value and keeps them inside the interval. `rest` and
// `distance` are how far the digits and the value lie below the interval's upper end. `unit` is one step of the digit.
void RoundTowardsValue(char& digit, uint64_t rest, uint64_t distance, uint64_t width, uint64_t unit) {
  while (rest < distance && width - rest >= unit &&
         (rest + unit < distance || distance - rest > rest + unit - distance)) {
    --digit;
    rest += unit;
  }
}

// Takes digits from `upper` until the rest is within `width`. All three numbers have `point` bits behind the point.
Decimal GenerateDigits(uint64_t upper, uint64_t distance, uint64_t width, int point) {
  static constexpr std::array<uint32_t, 10> kTens = {1,       10,        100,        1'000,       10'000,
                                                     100'000, 1'000'000, 10'000'000, 100'000'000, 1'000'000'000};
  const uint64_t one = uint64_t{1} << point;
  auto whole = static_cast<uint32_t>(upper >> point);
  uint64_t fraction = upper & (one - 1);
  Decimal result;
  int count = 0;
  int place = 0;
  while (place < 9 && whole >= kTens[place + 1]) ++place;
  uint64_t rest = 0;
  uint64_t unit = one;
  for (;; --place) {
    if (place >= 0) {
      result.digits[count++] = static_cast<char>('0' + whole / kTens[place]);
      whole %= kTens[place];
      rest = (uint64_t{whole} << point) + fraction;
      unit = uint64_t{kTens[place]} << point;
      if (rest <= width) break;
    } else {
      fraction *= 10;
      width *= 10;
      distance *= 10;
      result.digits[count++] = static_cast<char>('0' + (fraction >> point));
      rest = fraction &= one - 1;
      if (rest < width) break;
    }
  }
  RoundTowardsValue(result.digits[count - 1], rest, distance, width, unit);
  result.count = count;
  result.exponent = place;
  return result;
}

}  // namespace

Decimal Grisu2(double value) {
  constexpr uint64_t kHiddenBit = uint64_t{1} << 52;
  const auto bits = std::bit_cast<uint64_t>(value);
  const auto biased = static_cast<int>(bits >> 52);
  const WideFloat exact =
      biased == 0 ? WideFloat{bits, -1074} : WideFloat{(bits & (kHiddenBit - 1)) | kHiddenBit, biased - 1075};

  // Every number between the midpoints to the two neighbours reads back as `value`. Below a power of two the neighbour
  // is half as far away.
  const WideFloat upper = Normalized({2 * exact.significand + 1, exact.exponent - 1});
  const uint64_t middle = Normalized(exact).significand;
  const uint64_t half_gap = upper.significand - middle;
  const uint64_t lower = middle - (exact.significand == kHiddenBit ? half_gap / 2 : half_gap);

  // Scaling is off by less than one unit, so the interval is narrowed by one at each end.
  const int index = PowerIndex(upper.exponent);
  const uint64_t scale = kCachedPowers[index].significand;
  const uint64_t high = RoundedProduct(upper.significand, scale) - 1;
  const uint64_t low = RoundedProduct(lower, scale) + 1;
  Decimal result =
      GenerateDigits(high, high - RoundedProduct(middle, scale), high - low, FractionBits(upper.exponent, index));
  result.exponent -= kFirstPower + index * kPowerStep;
  return result;
}

}  // namespace tessera::protocol
