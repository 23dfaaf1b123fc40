#include "server/search/engine/text.h"

#include <gtest/gtest.h>

#include <random>

namespace tessera::search {
namespace {

std::string Tokens(std::string_view text, std::string_view language) {
  std::string words;
  for (Tokenizer tokens(text, language); tokens.Next();) words.append(tokens.word()).append("|");
  return words;
}

std::u32string RandomWord(std::mt19937& random, std::u32string_view alphabet) {
  std::u32string word(random() % 6, 0);
  for (char32_t& letter : word) letter = alphabet[random() % alphabet.size()];
  return word;
}

int SlowDistance(std::u32string_view a, std::u32string_view b) {
  if (a.empty() || b.empty()) return static_cast<int>(a.size() + b.size());
  if (a[0] == b[0]) return SlowDistance(a.substr(1), b.substr(1));
  return 1 +
         std::min({SlowDistance(a.substr(1), b), SlowDistance(a, b.substr(1)), SlowDistance(a.substr(1), b.substr(1))});
}

bool SlowMatch(std::u32string_view pattern, std::u32string_view text) {
  if (pattern.empty()) return text.empty();
  if (pattern[0] == '*')
    return SlowMatch(pattern.substr(1), text) || (!text.empty() && SlowMatch(pattern, text.substr(1)));
  return !text.empty() && (pattern[0] == '?' || pattern[0] == text[0]) && SlowMatch(pattern.substr(1), text.substr(1));
}

TEST(Text, TokenizerSplitsAndFolds) {
  EXPECT_EQ(Tokens(" Red,ÉCOSSE e\\-mail a_1\\", "english"), "red|écosse|e-mail|a_1|");
  EXPECT_EQ(Tokens("中文，Ab", kChinese), "中文|ab|");
  EXPECT_EQ(Tokens("研究生命起源。我們去圖書館\xe4", kChinese), "研究|生命|起源|我们|去|图书馆|\xe4|");
  EXPECT_EQ(Tokens("A\xff \xc3", "english"), "a\xff|\xc3|");
}

TEST(Text, EditDistanceAgreesWithItsDefinition) {
  std::mt19937 random(1);
  for (int round = 0; round < 3000; ++round) {
    const std::u32string a = RandomWord(random, U"abc"), b = RandomWord(random, U"abc");
    const int limit = round % 4;
    ASSERT_EQ(EditDistance(a, b, limit), std::min(SlowDistance(a, b), limit + 1)) << round;
  }
}

TEST(Text, WildcardsAgreeWithBacktracking) {
  std::mt19937 random(2);
  for (int round = 0; round < 3000; ++round) {
    const std::u32string pattern = RandomWord(random, U"ab*?"), text = RandomWord(random, U"ab");
    ASSERT_EQ(MatchesWildcard(pattern, text), SlowMatch(pattern, text)) << round;
  }
  EXPECT_TRUE(MatchesWildcard(U"a\\*", U"a*"));
  EXPECT_FALSE(MatchesWildcard(U"a\\*", U"ab"));
}

}  // namespace
}  // namespace tessera::search
