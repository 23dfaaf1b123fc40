// Canonical JSON text: what JSON.GET prints. It has no white space, and one spelling for each string and number.
// Stored text is always canonical and valid, so the functions that read it check nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace tessera::json {

inline constexpr size_t kNumberCharsMax = 32;

// These write at `out` and return the end. The number must be finite.
char* WriteDouble(double number, char* out);
char* WriteQuoted(std::string_view bytes, char* out);
size_t QuotedSize(std::string_view bytes);

std::string Quoted(std::string_view bytes);
// A member's name as it precedes the value: "name":
std::string LabelOf(std::string_view name);
std::string Unquoted(std::string_view quoted);
size_t UnquotedSize(std::string_view quoted);

// These return the end of the string or value that begins at `at`. They do not read at or beyond `end`.
const char* SkipString(const char* at, const char* end);
const char* SkipValue(const char* at, const char* end);

bool IsUtf8(std::string_view bytes);

}  // namespace tessera::json
