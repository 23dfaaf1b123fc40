// Makes text from a user, a file or a peer safe for output that is read line by line, such as INFO.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace tessera {

inline bool IsControlCharacter(char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7f; }

// Replaces each control character, and each of `separators`, by an underscore.
inline std::string OneLine(std::string_view text, std::string_view separators = {}) {
  std::string line(text);
  for (char& c : line)
    if (IsControlCharacter(c) || separators.find(c) != std::string_view::npos) c = '_';
  return line;
}

// The same without a copy.
inline void AppendOneLine(std::string_view text, std::string& out) {
  out += text;
  for (char& c : std::span(out).last(text.size())) c = IsControlCharacter(c) ? '_' : c;
}

}  // namespace tessera
