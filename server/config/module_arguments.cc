#include "server/config/module_arguments.h"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/args.h"

namespace tessera::config {

std::string OptionValueOf(const ModuleArgument& argument, std::string_view value) {
  const Option& option = *argument.option;
  if (option.kind == Kind::kBool && protocol::EqualsIgnoreCase(value, "true")) return "yes";
  if (option.kind == Kind::kBool && protocol::EqualsIgnoreCase(value, "false")) return "no";
  const bool is_limit = option.kind == Kind::kInteger && option.min >= 0 && argument.name.starts_with("MAX");
  return is_limit && value == "-1" ? std::to_string(option.max) : std::string(value);
}

ModuleSettings ParseModuleArguments(std::span<const ModuleArgument> known, Words words) {
  const auto find = [known](std::string_view word) {
    return std::ranges::find_if(known, [word](const auto& one) { return protocol::EqualsIgnoreCase(one.name, word); });
  };
  ModuleSettings result;
  for (size_t i = 0; i < words.size();) {
    const std::string_view name = words[i++];
    const auto argument = find(name);
    if (argument == known.end() || argument->option == nullptr) {
      result.warnings.push_back(fmt::format("the module argument {} has no effect", name));
      if (i < words.size() && find(words[i]) == known.end()) ++i;
    } else if (!argument->implied_value.empty()) {
      result.settings.push_back({argument->option, OptionValueOf(*argument, argument->implied_value)});
    } else if (i < words.size()) {
      result.settings.push_back({argument->option, OptionValueOf(*argument, words[i++])});
    } else {
      result.warnings.push_back(fmt::format("the module argument {} has no value", name));
    }
  }
  return result;
}

}  // namespace tessera::config
