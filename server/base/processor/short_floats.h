// The two 16-bit floating-point formats: IEEE 754 half precision, and the upper half of a float. value() is exact.
#pragma once

#include <bit>
#include <cstdint>

namespace tessera::processor {

struct Float16 {
  uint16_t bits;
  float value() const {
    const uint32_t sign = (bits & 0x8000U) << 16, rest = (bits & 0x7fffU) << 13;
    const uint32_t finite = std::bit_cast<uint32_t>(std::bit_cast<float>(rest) * 0x1p112F);
    return std::bit_cast<float>(sign | ((bits & 0x7c00) == 0x7c00 ? rest | 0x7f800000 : finite));
  }
};

struct Bfloat16 {
  uint16_t bits;
  float value() const { return std::bit_cast<float>(uint32_t{bits} << 16); }
};

}  // namespace tessera::processor
