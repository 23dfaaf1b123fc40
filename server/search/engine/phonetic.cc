#include "server/search/engine/phonetic.h"

#include <algorithm>

namespace tessera::search {
namespace {

bool IsOneOf(char c, std::string_view letters) { return letters.find(c) != std::string_view::npos; }
bool IsVowel(char c) { return IsOneOf(c, "aeiouy"); }

// The sound of the first letter of `rest`. `before` is the previous letter, or 0.
std::string_view SoundOf(char before, std::string_view rest) {
  const char next = rest.size() > 1 ? rest[1] : '\0';
  const char third = rest.size() > 2 ? rest[2] : '\0';
  const bool softened = IsOneOf(next, "eiy");
  const bool hushed = next == 'i' && IsOneOf(third, "ao");
  switch (rest[0]) {
    case 'b':
      return before == 'm' && next == 0 ? "" : "p";
    case 'c':
      if (next == 'h') return before == 's' || IsOneOf(third, "rl") ? "k" : "x";
      if (rest.starts_with("cia")) return "x";
      return !softened ? "k" : before == 's' ? "" : "s";
    case 'd':
      return next == 'g' && IsOneOf(third, "eiy") ? "" : "t";
    case 'g':
      if (next == 'h') return before == 0 || IsVowel(third) ? "k" : "";
      return next == 'n' ? "" : softened ? "j" : "k";
    case 'h':
      return IsVowel(next) && (before == 0 || IsVowel(before)) ? "h" : "";
    case 'k':
      return before == 'c' ? "" : "k";
    case 'p':
      return next == 'h' ? "f" : "p";
    case 'q':
      return "k";
    case 's':
      return next == 'h' || hushed ? "x" : "s";
    case 't':
      return hushed ? "x" : next == 'h' ? "0" : rest.starts_with("tch") ? "" : "t";
    case 'v':
      return "f";
    case 'w':
      return before == 0 ? "a" : "";
    case 'x':
      return before == 0 ? "s" : "ks";
    case 'z':
      return "s";
    default:
      if (IsVowel(rest[0])) return before == 0 ? "a" : "";
      return rest[0] >= 'a' && rest[0] <= 'z' ? rest.substr(0, 1) : "";
  }
}

}  // namespace

std::string PhoneticKey(std::string_view word) {
  constexpr size_t kKeyBytesMax = 4;
  for (const std::string_view silent_first : {"kn", "gn", "pn", "ps", "wr"})
    if (word.starts_with(silent_first)) word.remove_prefix(1);
  std::string key;
  for (size_t i = 0; i < word.size() && key.size() < kKeyBytesMax; ++i) {
    const char before = i == 0 ? '\0' : word[i - 1];
    if (word[i] != before) key += SoundOf(before, word.substr(i));
  }
  key.resize(std::min(key.size(), kKeyBytesMax));
  return key;
}

}  // namespace tessera::search
