#include "server/search/engine/phonetic.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

namespace tessera::search {
namespace {

// A word with w, k or cz counts as Slavic or Germanic.
enum class Origin : uint8_t { kAny, kNotSlavic };

// `letters` sound as `sound` between `before` and `after`, in a word that begins with `start`. These three are lists of
// alternatives, and an empty one accepts everything. In them, ^ and $ are the ends of the word, V is a vowel, C is
// another character, and a dot is any character.
struct SoundRule {
  std::string_view before, letters, after, sound, start = {};
  Origin origin = Origin::kAny;
};

// Ordered by the first letter. The first rule that fits applies. A letter without a rule is silent.
constexpr SoundRule kSoundRules[] = {
    {"^", "a", "", "A"},
    {"", "bb", "", "P"},
    {"", "b", "", "P"},
    {"ba ma", "ch", "er", "K"},
    {"Ca", "ch", "$ C a o u y", "K"},
    {"^", "ca", "esar", "S"},
    {"", "ch", "ia", "K"},
    {".", "ch", "ae", "K"},
    {"^", "ch", "ore", "X"},
    {"^", "ch", "arac aris or ym em", "K"},
    {"", "ch", "", "K", "sch"},
    {"or", "ch", "es id", "K"},
    {"ar", "ch", "it", "K"},
    {"", "ch", "t s", "K"},
    {"^ a e o u", "ch", "$ l r n m b h f v w", "K"},
    {"", "ch", "", "K", "mc"},
    {"", "ch", "", "X"},
    {"", "cz", "", "S"},
    {"", "ccia", "", "X"},
    {"^m", "c", "ce ci", "K"},
    {"^m", "cc", "", "K"},
    {"", "cc", "hu", "K"},
    {"^a", "cch", "", "KS"},
    {"^a", "cc", "e i", "KS"},
    {"u", "cc", "ee es", "KS"},
    {"", "cch", "", "X"},
    {"", "cc", "e i", "X"},
    {"", "cc", "", "K"},
    {"", "ck", "", "K"},
    {"", "cg", "", "K"},
    {"", "cq", "", "K"},
    {"", "c", "e i y", "S"},
    {"", "c", "", "K"},
    {"", "dg", "e i y", "J"},
    {"", "dg", "", "TK"},
    {"", "dd", "", "T"},
    {"", "dt", "", "T"},
    {"", "d", "", "T"},
    {"^", "e", "", "A"},
    {"", "ff", "", "F"},
    {"", "f", "", "F"},
    {"^", "gh", "i", "J"},
    {"^ C", "gh", "", "K"},
    {"b. h. d. b.. h.. d.. b... h...", "gh", "", ""},
    {"c.u g.u l.u r.u t.u", "gh", "", "F"},
    {"i", "gh", "", ""},
    {"", "gh", "", "K"},
    {"^", "g", "n", ""},
    {"^V", "gn", "", "KN"},
    {"", "gn", "ey", "KN"},
    {"", "gn", "", "N", "", Origin::kNotSlavic},
    {"", "gn", "", "KN"},
    {"", "gl", "i", "KL", "", Origin::kNotSlavic},
    {"^", "g", "y es ep eb el ey ib il in ie ei er", "K"},
    {"", "g", "et", "K"},
    {"", "g", "e i y", "K", "sch"},
    {"", "g", "er y", "J", "danger ranger manger"},
    {"e i", "g", "er y", "J"},
    {"r o", "g", "y", "J"},
    {"", "g", "er y", "K"},
    {"", "g", "e i y", "J"},
    {"a o", "gg", "i", "J"},
    {"", "gg", "", "K"},
    {"", "g", "", "K"},
    {"^ V", "h", "V", "H"},
    {"^", "i", "", "A"},
    {"^", "j", "ose$", "H"},
    {"^", "jj", "", "J"},
    {"^", "j", "", "J"},
    {"", "j", "ose $", "J"},
    {"", "j", "l t k s n m b z", ""},
    {"s k l", "j", "", ""},
    {"", "jj", "", "J"},
    {"", "j", "", "J"},
    {"^", "k", "n", ""},
    {"", "kk", "", "K"},
    {"", "k", "", "K"},
    {"", "ll", "", "L"},
    {"", "l", "", "L"},
    {"u", "mb", "$ er", "M"},
    {"", "mm", "", "M"},
    {"", "m", "", "M"},
    {"", "nn", "", "N"},
    {"", "n", "", "N"},
    {"^", "o", "", "A"},
    {"^", "p", "n s", ""},
    {"", "ph", "", "F"},
    {"", "pp", "", "P"},
    {"", "pb", "", "P"},
    {"", "p", "", "P"},
    {"", "qq", "", "K"},
    {"", "q", "", "K"},
    {"meie maie", "r", "$", "R"},
    {"ie", "r", "$", "", "", Origin::kNotSlavic},
    {"", "rr", "", "R"},
    {"", "r", "", "R"},
    {"i y", "s", "l", ""},
    {"^", "s", "ugar", "X"},
    {"", "sh", "eim oek olm olz", "S"},
    {"", "sh", "", "X"},
    {"", "sz", "", "S"},
    {"", "sch", "oo uy ed em", "SK"},
    {"", "sch", "", "X"},
    {"", "sc", "e i y", "S"},
    {"", "sc.", "", "SK"},
    {"", "sc", "", "SK"},
    {"ai oi", "s", "$", ""},
    {"", "ss", "", "S"},
    {"", "s", "", "S"},
    {"", "t", "ion ia", "X"},
    {"", "tch", "", "X"},
    {"", "th", "om am", "T"},
    {"", "th", "", "T", "sch"},
    {"", "th", "", "0"},
    {"", "tt", "h", "0"},
    {"", "tt", "", "T"},
    {"", "td", "", "T"},
    {"", "t", "", "T"},
    {"^", "u", "", "A"},
    {"", "vv", "", "F"},
    {"", "v", "", "F"},
    {"", "wr", "", "R"},
    {"^", "w", "V h", "A"},
    {"", "witz", "", "TS"},
    {"", "wicz", "", "TS"},
    {"^", "x", "", "S"},
    {"au ou", "x", "$", ""},
    {"", "xc", "", "KS"},
    {"", "xx", "", "KS"},
    {"", "x", "", "KS"},
    {"^", "y", "", "A"},
    {"", "zh", "", "J"},
    {"", "zz", "", "S"},
    {"", "z", "", "S"},
};

// Whether the pattern fits the word from a position on, which may lie before the word.
bool FitsAt(std::string_view pattern, std::string_view word, ptrdiff_t at) {
  return std::ranges::all_of(pattern, [&](char wanted) {
    const ptrdiff_t i = at++;
    if (wanted == '^' || wanted == '$') return i == (wanted == '^' ? -1 : std::ssize(word));
    if (i < 0 || i >= std::ssize(word)) return false;
    const char c = word[static_cast<size_t>(i)];
    if (wanted == 'V' || wanted == 'C')
      return (std::string_view("aeiouy").find(c) != std::string_view::npos) == (wanted == 'V');
    return wanted == '.' || wanted == c;
  });
}

// The alternatives begin at `at`, or with `ends_there` they end before it.
bool AnyFits(std::string_view alternatives, std::string_view word, ptrdiff_t at, bool ends_there = false) {
  for (;;) {
    const std::string_view pattern = alternatives.substr(0, alternatives.find(' '));
    if (FitsAt(pattern, word, ends_there ? at - std::ssize(pattern) : at)) return true;
    if (pattern.size() == alternatives.size()) return false;
    alternatives.remove_prefix(pattern.size() + 1);
  }
}

}  // namespace

std::string PhoneticKey(std::string_view word) {
  constexpr size_t kKeyBytesMax = 4, kLettersMax = 256;
  word = word.substr(0, kLettersMax);
  const bool slavic = word.find_first_of("wk") != std::string_view::npos || word.find("cz") != std::string_view::npos;
  std::string key;
  for (ptrdiff_t at = 0; at < std::ssize(word) && key.size() < kKeyBytesMax;) {
    const char letter = word[static_cast<size_t>(at)];
    const auto initial = [](const SoundRule& rule) { return rule.letters[0]; };
    const std::span rules(std::ranges::lower_bound(kSoundRules, letter, {}, initial),
                          std::ranges::upper_bound(kSoundRules, letter, {}, initial));
    const auto rule = std::ranges::find_if(rules, [&](const SoundRule& one) {
      return FitsAt(one.letters, word, at) && AnyFits(one.before, word, at, true) &&
             AnyFits(one.after, word, at + std::ssize(one.letters)) && AnyFits(one.start, word, 0) &&
             (one.origin == Origin::kAny || !slavic);
    });
    if (rule != rules.end()) key += rule->sound;
    at += rule != rules.end() ? std::ssize(rule->letters) : 1;
  }
  key.resize(std::min(key.size(), kKeyBytesMax));
  return key;
}

}  // namespace tessera::search
