// Copies a struct to and from bytes, as it lies in memory. All supported processors are little-endian.
#pragma once

#include <cstring>
#include <string>
#include <string_view>

namespace tessera {

template <typename T>
void AppendStruct(const T& value, std::string& out) {
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

// `bytes` must be long enough.
template <typename T>
T TakeStruct(std::string_view& bytes) {
  T value;
  std::memcpy(&value, bytes.data(), sizeof value);
  bytes.remove_prefix(sizeof value);
  return value;
}

}  // namespace tessera
