#include "cluster/base/hash_prefixes.h"

#include <algorithm>
#include <set>

#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

// The length of the key's beginning that the rule matches, or 0.
size_t MatchedBytes(std::string_view rule, std::string_view key) {
  size_t at = 0;
  for (size_t i = 0; i < rule.size(); ++i, ++at) {
    if (rule[i] == '*') at = key.find(rule[++i], at);
    if (at >= key.size() || key[at] != rule[i]) return 0;
  }
  return at;
}

// The others would be mistaken for a hash tag, a glob, a list or quoting.
bool IsAllowedInHashPrefixes(char c) {
  constexpr std::string_view kReserved = "{}[]?,\\\"'";
  return c >= ' ' && c <= '~' && kReserved.find(c) == kReserved.npos;
}

}  // namespace

std::string_view HashPrefixes::Refusal(std::string_view text) {
  constexpr size_t kTextBytesMax = 512;  // each message of the bus carries them
  if (text.size() > kTextBytesMax) return "hash prefixes may have at most 512 bytes in all";
  if (!std::ranges::all_of(text, IsAllowedInHashPrefixes))
    return "hash prefixes are separated by spaces, and consist of printable ASCII without braces, brackets, question "
           "marks, commas, quotes or backslashes";
  for (const std::string_view rule : Split(text, ' ', true)) {
    if (rule.starts_with('#')) return "a hash prefix cannot begin with #: put a comment on a line of its own";
    if (rule.ends_with('*') || rule.find("**") != rule.npos)
      return "in a hash prefix, * must be followed by the character that ends the segment, as in bull:*:";
  }
  return "";
}

std::optional<HashPrefixes> HashPrefixes::Parse(std::string_view text) {
  if (!Refusal(text).empty()) return std::nullopt;
  const std::vector<std::string_view> words = Split(text, ' ', true);
  HashPrefixes prefixes;
  for (const std::string_view rule : std::set(words.begin(), words.end())) prefixes.rules_.emplace_back(rule);
  return prefixes;
}

std::string HashPrefixes::Text() const {
  std::string text;
  for (const std::string& rule : rules_) text.append(text.empty() ? "" : " ").append(rule);
  return text;
}

std::string HashPrefixes::Description() const { return empty() ? "none" : std::string("'").append(Text()).append("'"); }

std::string_view HashPrefixes::TagOf(std::string_view key) const {
  std::string_view tag = HashTagOf(key);
  if (!tag.empty()) return tag;
  for (const std::string& rule : rules_)
    if (const size_t bytes = MatchedBytes(rule, tag.empty() ? key : tag)) tag = key.substr(0, bytes);
  return tag;
}

Slot HashPrefixes::SlotByRules(std::string_view key) const {
  const std::string_view tag = TagOf(key);
  return Crc16(tag.empty() ? key : tag) & (kSlotCount - 1);
}

}  // namespace tessera::cluster
