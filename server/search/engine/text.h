// Words: splitting a text, folding case, stemming, and comparing words with patterns.
#pragma once

#include <string>
#include <string_view>

#include "protocol/ascii.h"

namespace tessera::search {

// Letters, digits, the underscore and all bytes outside ASCII.
inline bool IsWordByte(char c) {
  const auto byte = static_cast<unsigned char>(c);
  return byte >= 0x80 || c == '_' || (c >= '0' && c <= '9') || ((byte | 0x20) >= 'a' && (byte | 0x20) <= 'z');
}
inline bool IsSpace(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }
inline std::string_view TrimSpaces(std::string_view text) { return protocol::Trimmed(text, " \t\n\v\f\r"); }

// Lower case. Bytes that are not UTF-8 stay as they are.
std::string FoldCase(std::string_view text);
// Unicode's full case folding, which also turns ß into ss.
std::string FoldCaseFully(std::string_view text);
// Returns the length of the first character, or 0 if the text does not start with valid UTF-8.
size_t FirstCodePoint(std::string_view text, char32_t& character);
void AppendCodePoint(char32_t character, std::string& out);
// A byte that is not UTF-8 becomes one character.
std::u32string DecodeUtf8(std::string_view text);
// The Levenshtein distance, or limit + 1 if it is greater than `limit`.
int EditDistance(std::u32string_view a, std::u32string_view b, int limit);
// In `pattern`, * stands for any characters and ? for one. A backslash escapes the next character.
bool MatchesWildcard(std::u32string_view pattern, std::u32string_view text);

inline constexpr std::string_view kChinese = "chinese";

// Splits a text at spaces and punctuation. A backslash makes the next character part of the word.
// Chinese is split by a dictionary (chinese.h).
class Tokenizer {
 public:
  Tokenizer(std::string_view text, std::string_view language) : text_(text), chinese_(language == kChinese) {}
  // Moves to the next word. Returns false at the end.
  bool Next();
  const std::string& word() const { return word_; }  // in lower case, without escapes
  size_t begin() const { return begin_; }
  size_t end() const { return end_; }

 private:
  void ReadWord();

  std::string_view text_;
  bool chinese_;
  std::string word_;
  size_t begin_ = 0, end_ = 0;
};

// `language` is in lower case.
bool IsKnownLanguage(std::string_view language);

// The result is valid until this thread's next call. It is `word` itself if the language is unknown.
std::string_view Stem(std::string_view word, const std::string& language);

}  // namespace tessera::search
