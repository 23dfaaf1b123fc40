#include "server/tools/cli/definition.h"

#include <fmt/format.h>

#include <algorithm>
#include <climits>
#include <utility>

#include "cluster/base/text.h"
#include "server/base/one_line.h"
#include "server/tools/history/times.h"
#include "server/tools/secrets.h"

namespace tessera::tools {
namespace {

Error NotADuration(std::string_view value) {
  return fmt::format("'{}' is not a duration such as 30s, 1h30m or 7d", Shown(value));
}

}  // namespace

std::vector<std::string_view> OptionDefinition::Spellings() const { return cluster::Split(names, ',', true); }

OptionDefinition FlagOption(std::string names, bool& field, std::string help) {
  const auto set = [&field](const std::string& /*value*/) {
    field = true;
    return Error();
  };
  return {std::move(names), "", std::move(help), set};
}

OptionDefinition TextOption(std::string names, std::string value_name, std::string& field, std::string help) {
  const auto set = [&field](const std::string& value) {
    field = value;
    return Error();
  };
  return {std::move(names), std::move(value_name), std::move(help), set};
}

OptionDefinition NumberOption(std::string names, int& field, int min, int max, std::string help) {
  const auto set = [&field, min, max](const std::string& value) -> Error {
    if (cluster::ParseNumber(value, field) && field >= min && field <= max) return {};
    if (min == 1 && max == INT_MAX) return fmt::format("'{}' is not a positive number", Shown(value));
    return fmt::format("'{}' is not a number from {} to {}", Shown(value), min, max);
  };
  return {std::move(names), "N", std::move(help), set};
}

OptionDefinition DurationOption(std::string names, int64_t& field_ms, std::string help) {
  const auto set = [&field_ms](const std::string& value) {
    field_ms = ParseDuration(value).value_or(0);
    return field_ms > 0 ? Error() : NotADuration(value);
  };
  return {std::move(names), "DURATION", std::move(help), set};
}

OptionDefinition SecondsOption(std::string names, int& field_s, std::string help) {
  const auto set = [&field_s](const std::string& value) {
    if (!cluster::ParseNumber(value, field_s))
      field_s = static_cast<int>(std::min<int64_t>((ParseDuration(value).value_or(0) + 999) / 1000, INT_MAX));
    return field_s > 0 ? Error() : NotADuration(value);
  };
  return {std::move(names), "DURATION", std::move(help), set};
}

OptionList Joined(std::initializer_list<OptionList> lists) {
  OptionList all;
  for (const OptionList& list : lists)
    for (const OptionDefinition& option : list) all.push_back(option);
  return all;
}

OptionList Under(const std::string& heading, OptionList options) {
  for (OptionDefinition& option : options) option.heading = heading;
  return options;
}

OptionList Needing(const std::string& option, OptionList options) {
  for (OptionDefinition& dependent : options) dependent.needs = option;
  return Under("With " + option, std::move(options));
}

OptionList Unlisted(OptionList options) {
  for (OptionDefinition& option : options) option.help.clear();
  return options;
}

bool IsPasswordOption(std::string_view name) {
  if (!name.starts_with("--")) return name == "-a";
  return name.find('=') == name.npos &&
         (name.ends_with("pass") || name.ends_with("password") || name.ends_with("auth"));
}

std::string Shown(std::string_view argument) {
  const size_t at = argument.rfind('@'), options = argument.find_first_of("?=");
  if (at != argument.npos)
    return options < at ? "***" : fmt::format("***{}", OneLine(argument.substr(at, options - at)));
  return options == argument.npos ? OneLine(argument) : OneLine(argument.substr(0, options + 1)) + "***";
}

std::string WithoutPasswords(std::string text, const std::vector<std::string>& arguments) {
  for (std::string_view argument : arguments) {
    if (argument.starts_with("--")) argument.remove_prefix(argument.find('=') + 1);
    const size_t at = argument.rfind('@');
    const bool has_login = at != argument.npos && argument.find("://") < at;
    if (has_login || FindPasswordField(argument) != argument.npos)
      text = Masked(std::move(text), argument, Shown(argument));
  }
  return text;
}

}  // namespace tessera::tools
