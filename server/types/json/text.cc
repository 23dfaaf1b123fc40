#include "server/types/json/text.h"

#include <simdjson.h>

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>
#include <cstring>

#include "server/base/unicode.h"

namespace tessera::json {
namespace {

constexpr std::string_view kEscapedBytes = "\"\\\b\f\n\r\t", kEscapeLetters = "\"\\bfnrt";
constexpr uint64_t kEachByte = 0x0101010101010101;

// The lowest set bit lies in the first byte of `word` that is less than `limit`.
constexpr uint64_t BytesBelow(uint64_t word, uint8_t limit) {
  return (word - kEachByte * limit) & ~word & (kEachByte * 0x80);
}
constexpr uint64_t BytesEqual(uint64_t word, uint8_t byte) { return BytesBelow(word ^ (kEachByte * byte), 1); }

// The first quote, backslash or control character, or `end`.
inline const char* FindSpecial(const char* at, const char* end) {
  static_assert(std::endian::native == std::endian::little);
  for (uint64_t word = 0; end - at >= 8; at += 8) {
    std::memcpy(&word, at, 8);
    if (const uint64_t found = BytesEqual(word, '"') | BytesEqual(word, '\\') | BytesBelow(word, ' '))
      return at + std::countr_zero(found) / 8;
  }
  while (at < end && *at != '"' && *at != '\\' && static_cast<uint8_t>(*at) >= ' ') ++at;
  return at;
}

// Passes the unescaped bytes to `take`, in pieces.
template <typename Take>
void Unescape(std::string_view quoted, const Take& take) {
  std::string_view rest = quoted.substr(1, quoted.size() - 2);
  for (size_t at = 0; (at = rest.find('\\')) != std::string_view::npos;) {
    take(rest.substr(0, at));
    const bool numeric = rest[at + 1] == 'u';
    char byte = 0;
    if (numeric)
      std::from_chars(&rest[at + 4], &rest[at + 4] + 2, byte, 16);
    else
      byte = kEscapedBytes[kEscapeLetters.find(rest[at + 1])];
    take({&byte, 1});
    rest.remove_prefix(at + (numeric ? 6 : 2));
  }
  take(rest);
}

}  // namespace

// The shortest digits that read back as the same number. The exponent is used below 1e-5 and from 1e16 on.
char* WriteDouble(double number, char* out) {
  char* const limit = out + kNumberCharsMax;
  const double magnitude = std::fabs(number);
  if (magnitude == 0 || (magnitude >= 1e-5 && magnitude < 1e16)) {
    char* const end = std::to_chars(out, limit, number, std::chars_format::fixed).ptr;
    return number == std::trunc(number) ? std::copy_n(".0", 2, end) : end;
  }
  char* const end = std::to_chars(out, limit, number, std::chars_format::scientific).ptr;
  char* const sign = std::find(out, end, 'e') + 1;
  int exponent = 0;
  std::from_chars(sign + (*sign == '+'), end, exponent);
  return std::to_chars(sign, limit, exponent).ptr;
}

size_t QuotedSize(std::string_view bytes) {
  size_t size = bytes.size() + 2;
  const char* const end = bytes.data() + bytes.size();
  for (const char* at = bytes.data(); (at = FindSpecial(at, end)) != end; ++at)
    size += kEscapedBytes.find(*at) != std::string_view::npos ? 1 : 5;
  return size;
}

char* WriteQuoted(std::string_view bytes, char* out) {
  const char* const end = bytes.data() + bytes.size();
  *out++ = '"';
  for (const char* at = bytes.data();;) {
    const char* const special = FindSpecial(at, end);
    out = std::copy(at, special, out);
    if (special == end) break;
    *out++ = '\\';
    if (const size_t letter = kEscapedBytes.find(*special); letter != std::string_view::npos) {
      *out++ = kEscapeLetters[letter];
    } else {
      out = std::copy_n(*special < 16 ? "u000" : "u001", 4, out);
      *out++ = "0123456789abcdef"[*special & 15];
    }
    at = special + 1;
  }
  *out++ = '"';
  return out;
}

std::string Quoted(std::string_view bytes) {
  std::string quoted(QuotedSize(bytes), '\0');
  WriteQuoted(bytes, quoted.data());
  return quoted;
}

[[gnu::flatten]] std::string LabelOf(std::string_view name) {
  std::string label(QuotedSize(name) + 1, ':');
  WriteQuoted(name, label.data());
  return label;
}

std::string Unquoted(std::string_view quoted) {
  std::string bytes;
  Unescape(quoted, [&](std::string_view piece) { bytes += piece; });
  return bytes;
}

size_t UnquotedSize(std::string_view quoted) {
  size_t size = 0;
  Unescape(quoted, [&](std::string_view piece) { size += piece.size(); });
  return size;
}

const char* SkipString(const char* at, const char* end) {
  for (++at; *(at = FindSpecial(at, end)) != '"';) at += 2;
  return at + 1;
}

const char* SkipValue(const char* at, const char* end) {
  if (*at == '"') return SkipString(at, end);
  // Brackets and braces differ in this bit only.
  const auto folded = [](char byte) { return byte | 0x20; };
  if (folded(*at) != '{') {
    while (at < end && *at != ',' && folded(*at) != '}') ++at;
    return at;
  }
  for (int open = 0;;) {
    if (*at == '"') {
      at = SkipString(at, end);
      continue;
    }
    open += (folded(*at) == '{') - (folded(*at) == '}');
    ++at;
    if (open == 0) return at;
  }
}

bool IsUtf8(std::string_view bytes) { return simdjson::validate_utf8(bytes.data(), bytes.size()); }

}  // namespace tessera::json
