#include "server/config/option_help.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <climits>

namespace tessera::config {

std::vector<std::string_view> ChoiceNames(const Option& option) {
  std::vector<std::string_view> names;
  if (option.kind == Kind::kBool) names = {"yes", "no"};
  for (const Choice& choice : option.choices) {
    const bool is_synonym = option.kind == Kind::kBool && choice.value <= 1;
    if (!is_synonym) names.push_back(choice.name);
  }
  return names;
}

std::string ValueSyntax(const Option& option) {
  if (const auto names = ChoiceNames(option); !names.empty()) return fmt::format("{}", fmt::join(names, " | "));
  switch (option.kind) {
    case Kind::kInteger:
      if (option.min == INT_MIN) return "number";
      if ((option.flags & kTakesAuto) != 0) return fmt::format("{} to {}, or auto", option.min, option.max);
      return option.max < INT_MAX ? fmt::format("{} to {}", option.min, option.max)
                                  : fmt::format("number from {}", option.min);
    case Kind::kOctal:
      return "octal number";
    case Kind::kMemory:
      return "bytes";
    case Kind::kMemoryOrPercent:
      return "bytes or percentage";
    default:
      return "text";
  }
}

std::string_view Changeability(const Option& option) {
  if (!option.InEffect() || option.always_so) return "no effect";
  if ((option.flags & kImmutable) != 0) return "startup only";
  return (option.flags & kProtected) != 0 ? "run time, protected" : "run time";
}

std::string FullDescription(const Option& option) {
  if (option.reason_ignored.empty()) return std::string(option.description);
  return fmt::format("{} Ignored, because {}.", option.description, option.reason_ignored);
}

std::string UsageNotes(const Option& option) {
  std::string notes = option.initial.empty() ? "not set by default" : fmt::format("default: {}", option.initial);
  notes += fmt::format("; {}", Changeability(option));
  if (!option.alias.empty()) notes += fmt::format("; alias: {}", option.alias);
  return notes;
}

std::string OptionsHelp(std::span<const Option> options) {
  std::string text =
      "Options marked \"run time\" can also be changed with CONFIG SET; \"protected\" ones need\n"
      "enable-protected-configs for that. Options marked \"no effect\" are accepted and ignored.\n";
  for (const Option& option : options) {
    if (!option.heading.empty()) text += fmt::format("\n{}:\n", option.heading);
    if ((option.flags & kHidden) != 0) continue;
    text += fmt::format("  --{} <{}>\n      {}\n      ({})\n", option.name, ValueSyntax(option),
                        FullDescription(option), UsageNotes(option));
  }
  return text;
}

}  // namespace tessera::config
