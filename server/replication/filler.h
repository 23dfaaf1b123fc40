// A command that does nothing and has a given length. It replaces a part of the replication stream without changing
// the offsets after it.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace tessera {

inline constexpr std::string_view kShortestFiller = "*1\r\n$4\r\nPING\r\n";

// Appends one PING of `length` bytes. Returns false if there is none: for very short lengths, and for one length
// wherever the argument's length gains a digit.
inline bool AppendFiller(std::string& out, size_t length) {
  constexpr std::string_view kPingWithText = "*2\r\n$4\r\nPING\r\n$";
  if (length == kShortestFiller.size()) {
    out.append(kShortestFiller);
    return true;
  }
  for (size_t digits = 1; kPingWithText.size() + digits + 4 <= length && digits < 12; ++digits) {
    const size_t text_bytes = length - (kPingWithText.size() + digits + 4);
    const std::string number = std::to_string(text_bytes);
    if (number.size() != digits) continue;
    out.append(kPingWithText).append(number).append("\r\n").append(text_bytes, '-').append("\r\n");
    return true;
  }
  return false;
}

}  // namespace tessera
