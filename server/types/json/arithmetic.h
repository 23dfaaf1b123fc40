// Arithmetic on JSON numbers, for JSON.NUMINCRBY and its relatives and for filters.
#pragma once

#include "server/types/json/document.h"

namespace tessera::json {

enum class Operation : uint8_t { kAdd, kSubtract, kMultiply, kDivide, kRemainder, kPower };

// Two integers give an integer, except in a division. The result is empty if it overflows or is not finite.
Document Calculate(Operation operation, View a, View b);
// The same with both numbers as doubles.
Document CalculateDouble(Operation operation, View a, View b);

}  // namespace tessera::json
