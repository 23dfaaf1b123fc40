// Unsigned numbers in LEB128: seven bits in each byte, the lowest first. The top bit is set if another byte follows.
// Files and requests contain this format, so it must not change.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace tessera {

inline size_t VarintBytes(uint64_t value) {
  if (value < 0x4000) return value < 0x80 ? 1 : 2;  // the lengths of most keys and values
  return (static_cast<size_t>(std::bit_width(value)) + 6) / 7;
}

// Calls `put` with each byte.
template <typename Put>
inline void EncodeVarint(uint64_t value, Put put) {
  for (; value >= 0x80; value >>= 7) put(static_cast<uint8_t>(value | 0x80));
  put(static_cast<uint8_t>(value));
}

// Returns the end of what it has written.
template <typename Byte>
inline Byte* WriteVarint(Byte* out, uint64_t value) {
  EncodeVarint(value, [&out](uint8_t byte) { *out++ = static_cast<Byte>(byte); });
  return out;
}

template <typename Buffer>
inline void AppendVarint(Buffer& out, uint64_t value) {
  EncodeVarint(value, [&out](uint8_t byte) { out.push_back(static_cast<char>(byte)); });
}

// Advances `in` past the number. It checks no bounds, so it is only for bytes that this process has written.
inline uint64_t ReadVarint(const uint8_t*& in) {
  uint64_t value = *in & 0x7f;
  for (int shift = 7; (*in++ & 0x80) != 0; shift += 7) value |= uint64_t{*in & 0x7fu} << shift;
  return value;
}

// As ReadVarint, and removes the number from `input`.
inline uint64_t TakeVarint(std::string_view& input) {
  const auto* const begin = reinterpret_cast<const uint8_t*>(input.data());
  const uint8_t* end = begin;
  const uint64_t value = ReadVarint(end);
  input.remove_prefix(static_cast<size_t>(end - begin));
  return value;
}

// For external input. Returns false if the number is cut off or has more than ten bytes.
inline bool TakeCheckedVarint(std::string_view& input, uint64_t& value) {
  value = 0;
  for (int shift = 0; shift < 64 && !input.empty(); shift += 7) {
    const auto byte = static_cast<uint8_t>(input.front());
    input.remove_prefix(1);
    value |= uint64_t{byte & 0x7fu} << shift;
    if (byte < 0x80) return true;
  }
  return false;
}

}  // namespace tessera
