// Labels, and the filter expressions that select series by them.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tessera::time_series {

// Names and values, in the order in which they were given.
using Labels = std::vector<std::pair<std::string, std::string>>;

const std::string* FindLabel(const Labels& labels, std::string_view name);

// name=value, name!=value, name=(a,b), name!=(a,b). Without a value, "=" means that the label is missing.
struct Matcher {
  static std::optional<Matcher> Parse(std::string_view expression);
  bool Matches(const Labels& labels) const;
  // Whether an index can list the series that match.
  bool selects() const { return !negated && !values.empty(); }

  std::string name;
  std::vector<std::string> values;  // sorted, each once
  bool negated = false;
};

bool MatchAll(std::span<const Matcher> matchers, const Labels& labels);

}  // namespace tessera::time_series
