#include "server/search/engine/text.h"

#include <utf8proc.h>

#include <algorithm>
#include <cstdlib>
#include <numeric>
#include <vector>

#include "protocol/ascii.h"
#include "server/search/engine/chinese.h"

namespace tessera::search {
namespace {

// Returns the length of the first character, or 0 if the text does not start with valid UTF-8.
size_t FirstCharacter(std::string_view text, int32_t& character) {
  const auto length = utf8proc_iterate(reinterpret_cast<const uint8_t*>(text.data()), std::ssize(text), &character);
  return length < 0 ? 0 : static_cast<size_t>(length);
}

// An ideograph, or a space or punctuation outside ASCII.
struct ChineseSign {
  size_t bytes = 0;  // 0 if the text starts with something else
  bool is_ideograph = false;
};

ChineseSign FirstChineseSign(std::string_view text) {
  int32_t c = 0;
  const size_t bytes = text.empty() || static_cast<unsigned char>(text[0]) < 0x80 ? 0 : FirstCharacter(text, c);
  if (bytes == 0) return {};
  if (IsIdeograph(static_cast<char32_t>(c))) return {bytes, true};
  const utf8proc_category_t category = utf8proc_category(c);
  const bool separates =
      category == UTF8PROC_CATEGORY_ZS || (category >= UTF8PROC_CATEGORY_PC && category <= UTF8PROC_CATEGORY_PO);
  return {separates ? bytes : 0, false};
}

}  // namespace

std::string FoldCase(std::string_view text) {
  std::string folded;
  folded.reserve(text.size());
  while (!text.empty()) {
    const char c = text.front();
    int32_t character = 0;
    const size_t length = static_cast<unsigned char>(c) < 0x80 ? 0 : FirstCharacter(text, character);
    if (length == 0) {
      folded += protocol::LowerAscii(c);
    } else {
      AppendCodePoint(static_cast<char32_t>(utf8proc_tolower(character)), folded);
    }
    text.remove_prefix(std::max<size_t>(length, 1));
  }
  return folded;
}

std::string FoldCaseFully(std::string_view text) {
  if (std::ranges::all_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x80; })) return FoldCase(text);
  std::string folded;
  while (!text.empty()) {
    int32_t character = 0, parts[4];
    const size_t length = FirstCharacter(text, character);
    const auto count = length == 0 ? 0 : utf8proc_decompose_char(character, parts, 4, UTF8PROC_CASEFOLD, nullptr);
    for (int i = 0; i < count && i < 4; ++i) AppendCodePoint(static_cast<char32_t>(parts[i]), folded);
    if (length == 0) folded += text.front();
    text.remove_prefix(std::max<size_t>(length, 1));
  }
  return folded;
}

size_t FirstCodePoint(std::string_view text, char32_t& character) {
  int32_t first = 0;
  const size_t length = FirstCharacter(text, first);
  character = static_cast<char32_t>(first);
  return length;
}

void AppendCodePoint(char32_t character, std::string& out) {
  uint8_t bytes[4];
  out.append(bytes, bytes + utf8proc_encode_char(static_cast<int32_t>(character), bytes));
}

std::u32string DecodeUtf8(std::string_view text) {
  std::u32string characters;
  characters.reserve(text.size());
  while (!text.empty()) {
    const auto byte = static_cast<unsigned char>(text.front());
    int32_t character = 0;
    const size_t length = byte < 0x80 ? 0 : FirstCharacter(text, character);
    characters += length == 0 ? char32_t{byte} : static_cast<char32_t>(character);
    text.remove_prefix(std::max<size_t>(length, 1));
  }
  return characters;
}

int EditDistance(std::u32string_view a, std::u32string_view b, int limit) {
  const auto band = static_cast<size_t>(limit);
  if (a.size() > b.size() + band || b.size() > a.size() + band) return limit + 1;
  // Only cells near the diagonal can stay within the limit, so the work is linear in the length.
  std::vector<int> row(b.size() + 1);
  std::iota(row.begin(), row.end(), 0);
  for (size_t i = 1; i <= a.size(); ++i) {
    const size_t first = i > band ? i - band : 1, last = std::min(b.size(), i + band);
    int diagonal = row[first - 1];
    int best = row[first - 1] = first == 1 ? static_cast<int>(i) : limit + 1;
    for (size_t j = first; j <= last; ++j) {
      const int cost = std::min({diagonal + (a[i - 1] == b[j - 1] ? 0 : 1), row[j] + 1, row[j - 1] + 1});
      diagonal = row[j];
      row[j] = cost;
      best = std::min(best, cost);
    }
    if (best > limit) return limit + 1;
  }
  return std::min(row.back(), limit + 1);
}

bool MatchesWildcard(std::u32string_view pattern, std::u32string_view text) {
  constexpr size_t kNone = std::u32string_view::npos;
  size_t p = 0, t = 0, after_star = kNone, star_text = 0;
  while (t < text.size()) {
    const bool more = p < pattern.size();
    const size_t escape = more && pattern[p] == '\\' && p + 1 < pattern.size() ? 1 : 0;
    if (more && pattern[p] == '*') {
      after_star = ++p;
      star_text = t;
    } else if (more && (pattern[p] == '?' || pattern[p + escape] == text[t])) {
      p += 1 + escape;
      ++t;
    } else if (after_star != kNone) {
      p = after_star;
      t = ++star_text;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*', p) == kNone;
}

void Tokenizer::ReadWord() {
  for (; end_ < text_.size(); ++end_) {
    if (text_[end_] == '\\') {
      if (++end_ == text_.size()) break;
    } else if (!IsWordByte(text_[end_]) || (chinese_ && FirstChineseSign(text_.substr(end_)).bytes != 0)) {
      break;
    }
    word_ += text_[end_];
  }
}

bool Tokenizer::Next() {
  word_.clear();
  while (word_.empty() && end_ < text_.size()) {
    while (end_ < text_.size() && !IsWordByte(text_[end_]) && text_[end_] != '\\') ++end_;
    begin_ = end_;
    const ChineseSign sign = chinese_ ? FirstChineseSign(text_.substr(end_)) : ChineseSign();
    end_ += sign.is_ideograph ? FirstChineseWordBytes(text_.substr(end_)) : sign.bytes;
    if (sign.is_ideograph) word_ = text_.substr(begin_, end_ - begin_);
    if (sign.bytes == 0) ReadWord();
  }
  bool is_ascii = true;
  for (char& c : word_) {
    c = protocol::LowerAscii(c);
    is_ascii &= static_cast<unsigned char>(c) < 0x80;
  }
  if (!is_ascii) word_ = chinese_ ? SimplifyChinese(FoldCase(word_)) : FoldCase(word_);
  return !word_.empty();
}

bool IsKnownLanguage(std::string_view language) {
  // Not the list of the installed library: a replica with an older one must accept the same definitions.
  constexpr std::string_view kLanguages[] = {
      "arabic",  "armenian",   "basque",  "catalan",   kChinese,  "danish",     "dutch",      "english",
      "finnish", "french",     "german",  "greek",     "hindi",   "hungarian",  "indonesian", "irish",
      "italian", "lithuanian", "nepali",  "norwegian", "porter",  "portuguese", "romanian",   "russian",
      "serbian", "spanish",    "swedish", "tamil",     "turkish", "yiddish",    "malay",      "tagalog"};
  return std::ranges::count(kLanguages, language) != 0;
}

}  // namespace tessera::search
