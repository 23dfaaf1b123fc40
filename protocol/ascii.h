// Case conversion and splitting of byte strings. Only ASCII letters have a case, whatever the locale.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tessera::protocol {

constexpr char LowerAscii(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c | 0x20) : c; }
constexpr char UpperAscii(char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c & ~0x20) : c; }
std::string LowerAscii(std::string_view text);
std::string UpperAscii(std::string_view text);

// The parts between the separators, including empty ones. An empty text has one part. They are views into `text`.
std::vector<std::string_view> SplitFields(std::string_view text, char separator);
// The parts between runs of any of these characters. None is empty. They are views into `text`.
std::vector<std::string_view> SplitWords(std::string_view text, std::string_view separators);

}  // namespace tessera::protocol
