// The floating-point types of JSON.SET's option FPHA.
#pragma once

#include <optional>
#include <string_view>

namespace tessera::json {

struct FloatType {
  std::string_view name;
  int precision_bits, max_exponent;  // as std::numeric_limits has `digits` and `max_exponent`
};

inline constexpr FloatType kFloatTypes[] = {{"BF16", 8, 128}, {"FP16", 11, 16}, {"FP32", 24, 128}, {"FP64", 53, 1024}};

// The shortest decimal number that is the same as `number` in this type. Nothing if the type cannot hold the number.
std::optional<double> RoundToType(double number, const FloatType& type);

}  // namespace tessera::json
