// Compares the last eight bytes of packed values in one step. Names mostly differ there, so a search through a leaf
// rarely has to call memcmp.
#pragma once

#include <cstdint>
#include <cstring>

#include "server/store/packed.h"

namespace tessera::store {

class Ending {
 public:
  Ending() = default;
  explicit Ending(PackedBytes value) {
    if (value.size() >= sizeof bytes_) {
      memcpy(&bytes_, value.data() + value.size() - sizeof bytes_, sizeof bytes_);
      mask_ = UINT64_MAX;
      return;
    }
    for (const char byte : value) bytes_ = bytes_ >> 8 | uint64_t{static_cast<uint8_t>(byte)} << 56;
    mask_ = ~(UINT64_MAX >> (8 * value.size()));
  }
  // `end` must lie in a leaf, whose header makes the eight bytes before it readable.
  bool IsAt(const uint8_t* end) const {
    uint64_t bytes;
    memcpy(&bytes, end - sizeof bytes, sizeof bytes);
    return (bytes & mask_) == bytes_;
  }

 private:
  uint64_t bytes_ = 0, mask_ = 0;
};

}  // namespace tessera::store
