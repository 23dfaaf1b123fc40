// Buffers that are filled again and again keep their memory from one use to the next, but not what one huge use needed.
// (Assigning nothing to a string does not give its memory back.)
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <string>

namespace tessera {

inline constexpr size_t kBufferBytesKept = 64 << 10;

// The allocator rounds up to four sizes for each doubling.
inline size_t AllocatedSize(size_t bytes) {
  const size_t step = std::max<size_t>(std::bit_floor(bytes) / 4, 1);
  return (bytes + step - 1) & ~(step - 1);
}

// Takes away the first `used` bytes.
inline void Consume(std::string& buffer, size_t used, size_t kept = kBufferBytesKept) {
  if (buffer.capacity() > kept && buffer.size() - used <= kept) {
    std::string(buffer, used).swap(buffer);
  } else {
    buffer.erase(0, used);
  }
}

// Room for just so many bytes; std::string::reserve takes twice of what there was if that is more.
inline void Reserve(std::string& buffer, size_t capacity) {
  std::string larger;
  larger.reserve(capacity);
  larger.append(buffer);
  larger.swap(buffer);
}

inline void Empty(std::string& buffer, size_t kept = kBufferBytesKept) { Consume(buffer, buffer.size(), kept); }

}  // namespace tessera
