#include "server/types/json/floats.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>

#include "server/types/json/text.h"

namespace tessera::json {
namespace {

double NearestOfType(double number, const FloatType& type) {
  int exponent = 0;
  std::frexp(number, &exponent);
  const int last_bit = std::max(exponent, 3 - type.max_exponent) - type.precision_bits;
  return std::ldexp(std::nearbyint(std::ldexp(number, -last_bit)), last_bit);
}

}  // namespace

std::optional<double> RoundToType(double number, const FloatType& type) {
  if (type.precision_bits == std::numeric_limits<double>::digits) return number;
  const double nearest = NearestOfType(number, type);
  if (std::fabs(nearest) >= std::ldexp(1, type.max_exponent)) return std::nullopt;
  // Fewer digits than the type always keeps need no attempt of their own: they appear as trailing zeros.
  for (int digits = (type.precision_bits - 1) * 3 / 10;; ++digits) {
    char text[kNumberCharsMax];
    const char* end = std::to_chars(text, std::end(text), nearest, std::chars_format::scientific, digits - 1).ptr;
    double shorter = 0;
    std::from_chars(text, end, shorter);
    if (NearestOfType(shorter, type) == nearest) return shorter;
  }
}

}  // namespace tessera::json
