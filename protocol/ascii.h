// Case conversion, splitting and trimming of byte strings. Only ASCII letters have a case, whatever the locale.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tessera::protocol {

constexpr char LowerAscii(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c | 0x20) : c; }
constexpr char UpperAscii(char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c & ~0x20) : c; }
std::string LowerAscii(std::string_view text);
std::string UpperAscii(std::string_view text);

// The parts between runs of any of these characters. None is empty. They are views into `text`.
std::vector<std::string_view> SplitWords(std::string_view text, std::string_view separators);

// The text without any of these characters at its start and its end.
constexpr std::string_view Trimmed(std::string_view text, std::string_view characters = " \t\r\n") {
  // With constant characters, these loops compile to bit tests. find_first_not_of calls memchr for each byte.
  while (!text.empty() && characters.find(text.front()) != std::string_view::npos) text.remove_prefix(1);
  while (!text.empty() && characters.find(text.back()) != std::string_view::npos) text.remove_suffix(1);
  return text;
}

}  // namespace tessera::protocol
