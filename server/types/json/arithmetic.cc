#include "server/types/json/arithmetic.h"

#include <cmath>
#include <optional>

namespace tessera::json {
namespace {

// The operands have at most 64 bits.
std::optional<WideInteger> Product(WideInteger a, WideInteger b) {
  uint64_t magnitude = 0;
  if (__builtin_mul_overflow(static_cast<uint64_t>(a < 0 ? -a : a), static_cast<uint64_t>(b < 0 ? -b : b), &magnitude))
    return std::nullopt;
  return (a < 0) != (b < 0) ? -WideInteger{magnitude} : WideInteger{magnitude};
}

std::optional<WideInteger> Power(WideInteger base, WideInteger exponent) {
  if (exponent < 0) return std::nullopt;
  // Only 0, 1 and -1 survive so many multiplications, and for them only the parity matters.
  if (exponent > 65) exponent = 64 + exponent % 2;
  std::optional<WideInteger> result = 1;
  for (; result && exponent > 0; --exponent) result = Product(*result, base);
  return result;
}

std::optional<WideInteger> IntegerResult(Operation operation, WideInteger a, WideInteger b) {
  switch (operation) {
    case Operation::kAdd:
      return a + b;
    case Operation::kSubtract:
      return a - b;
    case Operation::kMultiply:
      return Product(a, b);
    case Operation::kPower:
      return Power(a, b);
    default:
      return b == 0 ? std::nullopt : std::optional(a % b);
  }
}

double DoubleResult(Operation operation, double a, double b) {
  switch (operation) {
    case Operation::kAdd:
      return a + b;
    case Operation::kSubtract:
      return a - b;
    case Operation::kMultiply:
      return a * b;
    case Operation::kDivide:
      return a / b;
    case Operation::kPower:
      return std::pow(a, b);
    default:
      return std::fmod(a, b);
  }
}

}  // namespace

Document Calculate(Operation operation, View a, View b) {
  if (a.kind() != Kind::kInteger || b.kind() != Kind::kInteger || operation == Operation::kDivide)
    return CalculateDouble(operation, a, b);
  const WideInteger first = a.AsInteger(), second = b.AsInteger();
  const std::optional<WideInteger> result = IntegerResult(operation, first, second);
  // As in Redis, arithmetic on signed integers does not go on into the unsigned range.
  const WideInteger most = first > INT64_MAX || second > INT64_MAX ? UINT64_MAX : INT64_MAX;
  return result && *result >= INT64_MIN && *result <= most ? Document::OfInteger(*result) : Document();
}

Document CalculateDouble(Operation operation, View a, View b) {
  const double result = DoubleResult(operation, a.AsDouble(), b.AsDouble());
  return std::isfinite(result) ? Document::OfDouble(result) : Document();
}

}  // namespace tessera::json
