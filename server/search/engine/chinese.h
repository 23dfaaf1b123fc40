// Finds the words of Chinese, which has no spaces. It uses Friso's dictionary and the four rules of Chih-Hao Tsai's
// MMSEG, as Redis does. Friso's library is not used, because its dictionary would take each node's heap. Any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tessera::search {

constexpr bool IsIdeograph(char32_t c) {
  return (c >= 0x3400 && c <= 0x9fff) || (c >= 0xf900 && c <= 0xfaff) || (c >= 0x20000 && c <= 0x3ffff);
}

// Replaces traditional characters by simplified ones, and full-width digits and lower-case letters by those of ASCII.
std::string SimplifyChinese(std::string_view text);
// The bytes of the first word, or 0 if the text does not start with an ideograph.
size_t FirstChineseWordBytes(std::string_view text);
// The shorter words and the ideographs inside a word.
std::vector<std::string> PartsOfChineseWord(std::string_view word);

}  // namespace tessera::search
