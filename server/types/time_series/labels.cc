#include "server/types/time_series/labels.h"

#include <algorithm>

namespace tessera::time_series {

const std::string* FindLabel(const Labels& labels, std::string_view name) {
  for (const auto& [own_name, value] : labels)
    if (own_name == name) return &value;
  return nullptr;
}

std::optional<Matcher> Matcher::Parse(std::string_view expression) {
  const size_t sign = expression.find('=');
  if (sign == std::string_view::npos) return std::nullopt;
  Matcher matcher = {.negated = sign > 0 && expression[sign - 1] == '!'};
  matcher.name = expression.substr(0, sign - matcher.negated);
  std::string_view value = expression.substr(sign + 1);
  if (matcher.name.empty()) return std::nullopt;
  if (!value.starts_with('(')) {
    if (!value.empty()) matcher.values.emplace_back(value);
    return matcher;
  }
  if (!value.ends_with(')')) return std::nullopt;
  // An empty list keeps one empty value, which no label has.
  value = value.substr(1, value.size() - 2);
  for (size_t begin = 0; begin <= value.size();) {
    const size_t end = std::min(value.find(',', begin), value.size());
    if (end == begin && !value.empty()) return std::nullopt;
    matcher.values.emplace_back(value.substr(begin, end - begin));
    begin = end + 1;
  }
  std::ranges::sort(matcher.values);
  matcher.values.erase(std::unique(matcher.values.begin(), matcher.values.end()), matcher.values.end());
  return matcher;
}

bool Matcher::Matches(const Labels& labels) const {
  const std::string* value = FindLabel(labels, name);
  const bool equal = values.empty() ? value == nullptr : value != nullptr && std::ranges::binary_search(values, *value);
  return equal != negated;
}

bool MatchAll(std::span<const Matcher> matchers, const Labels& labels) {
  return std::ranges::all_of(matchers, [&](const Matcher& matcher) { return matcher.Matches(labels); });
}

}  // namespace tessera::time_series
