// The generator behind math.random. Redis uses POSIX's rand48, and scripts that set a seed expect its numbers.
#pragma once

#include <cstdint>

namespace tessera::scripting {

class Rand48 {
 public:
  void Seed(uint32_t seed) { state_ = uint64_t{seed} << 16 | 0x330e; }
  uint64_t state() const { return state_; }
  void set_state(uint64_t state) { state_ = state; }

  // Returns a number in [0, 1).
  double Next() {
    state_ = (state_ * 0x5deece66d + 0xb) & ((uint64_t{1} << 48) - 1);
    return static_cast<double>((state_ >> 17) % INT32_MAX) / INT32_MAX;
  }

 private:
  uint64_t state_ = 0x1234abcd330e;
};

}  // namespace tessera::scripting
