// UTF-16 surrogates, which \u escapes use for code points above U+FFFF, and the encoding of UTF-8.
#pragma once

#include <cstdint>
#include <string>

namespace tessera {

constexpr bool IsHighSurrogate(uint32_t unit) { return unit >= 0xd800 && unit < 0xdc00; }
constexpr bool IsLowSurrogate(uint32_t unit) { return unit >= 0xdc00 && unit < 0xe000; }
constexpr bool IsSurrogate(uint32_t unit) { return IsHighSurrogate(unit) || IsLowSurrogate(unit); }

// Uses the ten lowest bits of each unit, and checks nothing.
constexpr uint32_t JoinSurrogates(uint32_t high, uint32_t low) {
  return 0x10000 + ((high & 0x3ff) << 10 | (low & 0x3ff));
}

// Passes one to four bytes to `append`. A lone surrogate is encoded like any other code point.
template <typename Append>
void EncodeUtf8(uint32_t point, Append append) {
  constexpr uint32_t kLeadBytes[] = {0x00, 0xc0, 0xe0, 0xf0};
  int trailing = int{point >= 0x80} + int{point >= 0x800} + int{point >= 0x10000};
  append(static_cast<char>(kLeadBytes[trailing] | point >> (6 * trailing)));
  while (trailing-- > 0) append(static_cast<char>(0x80 | (point >> (6 * trailing) & 0x3f)));
}

inline void AppendUtf8(uint32_t point, std::string& out) {
  EncodeUtf8(point, [&out](char byte) { out += byte; });
}

}  // namespace tessera
