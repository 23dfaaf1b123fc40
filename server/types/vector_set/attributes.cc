#include "server/types/vector_set/attributes.h"

#include <algorithm>
#include <charconv>
#include <cstdlib>

#include "server/base/unicode.h"

namespace tessera::vector_set {
namespace {

// Takes the four digits of a \u escape.
std::optional<uint32_t> TakeCodeUnit(std::string_view& rest) {
  uint32_t unit = 0;
  if (rest.size() < 4 || std::from_chars(rest.data(), rest.data() + 4, unit, 16).ptr != rest.data() + 4) return {};
  rest.remove_prefix(4);
  return unit;
}

// `rest` comes from TakeQuoted, so a character follows each backslash.
std::string Unescape(std::string_view rest) {
  constexpr std::string_view kLetters = "bfnrt", kMeanings = "\b\f\n\r\t";
  std::string out;
  for (size_t at; (at = rest.find('\\')) != std::string_view::npos;) {
    out += rest.substr(0, at);
    const char letter = rest[at + 1];
    rest.remove_prefix(at + 2);
    if (std::optional<uint32_t> code = letter == 'u' ? TakeCodeUnit(rest) : std::nullopt) {
      if (IsHighSurrogate(*code) && rest.starts_with("\\u")) {
        rest.remove_prefix(2);
        code = JoinSurrogates(*code, TakeCodeUnit(rest).value_or(0));
      }
      AppendUtf8(*code, out);
    } else {
      const size_t known = kLetters.find(letter);
      out += known == std::string_view::npos ? letter : kMeanings[known];
    }
  }
  return out += rest;
}

// `rest` begins with a bracket or brace.
bool SkipNested(std::string_view& rest) {
  for (size_t depth = 0; !rest.empty();) {
    const char c = rest.front();
    if (c == '"') {
      if (!TakeQuoted(rest)) return false;
      continue;
    }
    rest.remove_prefix(1);
    if (c == '[' || c == '{') ++depth;
    if ((c == ']' || c == '}') && --depth == 0) return true;
  }
  return false;
}

// Skips the contents of a list. Without storage, a string keeps its escapes.
std::optional<Operand> TakeJsonItem(std::string_view& rest, OperandStorage* storage) {
  SkipSpace(rest);
  if (rest.starts_with('"')) {
    std::optional<std::string_view> text = TakeQuoted(rest);
    if (!text) return {};
    if (storage != nullptr && text->find('\\') != std::string_view::npos)
      text = storage->strings.emplace_front(Unescape(*text));
    return Operand{.kind = Operand::Kind::kString, .text = *text};
  }
  if (rest.starts_with('[')) return SkipNested(rest) ? std::optional(Operand{Operand::Kind::kList}) : std::nullopt;
  if (const std::optional<double> number = TakeNumber(rest)) return Operand{.number = *number};
  const std::string_view word = rest.substr(0, rest.find_first_of(" \t\r\n,]}"));
  rest.remove_prefix(word.size());
  if (word == "true" || word == "false") return Operand{.number = word == "true" ? 1.0 : 0.0};
  return word == "null" ? std::optional(Operand{Operand::Kind::kNull}) : std::nullopt;
}

std::optional<Operand> TakeJsonValue(std::string_view& rest, OperandStorage& storage) {
  if (!TakePrefix(rest, "[")) return TakeJsonItem(rest, &storage);
  std::vector<Operand>& items = storage.lists.emplace_front();
  while (!TakePrefix(rest, "]")) {
    if (!items.empty() && !TakePrefix(rest, ",")) return {};
    const std::optional<Operand> item = TakeJsonItem(rest, &storage);
    if (!item) return {};
    items.push_back(*item);
  }
  return Operand{.kind = Operand::Kind::kList, .items = &items};
}

}  // namespace

void SkipSpace(std::string_view& rest) {
  while (!rest.empty() && (rest[0] == ' ' || (rest[0] >= '\t' && rest[0] <= '\r'))) rest.remove_prefix(1);
}

bool TakePrefix(std::string_view& rest, std::string_view prefix) {
  SkipSpace(rest);
  if (!rest.starts_with(prefix)) return false;
  rest.remove_prefix(prefix.size());
  return true;
}

std::optional<double> ToDouble(std::string_view text) {
  double number = 0;
  const auto [last, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc() && last == text.data() + text.size()) return number;
  const std::string terminated(text);
  char* end = nullptr;
  number = std::strtod(terminated.c_str(), &end);
  return !text.empty() && end == terminated.c_str() + text.size() ? std::optional(number) : std::nullopt;
}

std::optional<double> TakeNumber(std::string_view& rest) {
  size_t size = 0;
  for (char previous = 'e'; size < rest.size(); previous = rest[size++]) {
    const char c = rest[size];
    const bool sign = (c == '-' || c == '+') && (previous == 'e' || previous == 'E');
    if (!sign && (c < '0' || c > '9') && c != '.' && c != 'e' && c != 'E') break;
  }
  const std::optional<double> number = ToDouble(rest.substr(0, size));
  if (number) rest.remove_prefix(size);
  return number;
}

std::optional<std::string_view> TakeQuoted(std::string_view& rest) {
  size_t end = 1;
  while (end < rest.size() && rest[end] != rest[0]) end += rest[end] == '\\' ? 2 : 1;
  if (end >= rest.size()) return {};
  const std::string_view text = rest.substr(1, end - 1);
  rest.remove_prefix(end + 1);
  return text;
}

std::optional<Operand> ReadField(std::string_view json, std::string_view name, OperandStorage& storage) {
  if (!TakePrefix(json, "{")) return {};
  do {
    SkipSpace(json);
    const std::optional<std::string_view> key = json.starts_with('"') ? TakeQuoted(json) : std::nullopt;
    if (!key || !TakePrefix(json, ":")) return {};
    if (*key == name) return TakeJsonValue(json, storage);
    SkipSpace(json);
    if (!(json.starts_with('{') ? SkipNested(json) : TakeJsonItem(json, nullptr).has_value())) return {};
  } while (TakePrefix(json, ","));
  return {};
}

}  // namespace tessera::vector_set
