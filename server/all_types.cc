#include "server/all_types.h"

#include <algorithm>
#include <vector>

#include "server/commands/table.h"
#include "server/search/suggestions/suggestion_set.h"
#include "server/search/type.h"
#include "server/types/bloom/type.h"
#include "server/types/count_min/type.h"
#include "server/types/cuckoo/type.h"
#include "server/types/json/type.h"
#include "server/types/t_digest/type.h"
#include "server/types/time_series/type.h"
#include "server/types/top_k/type.h"
#include "server/types/vector_set/type.h"

namespace tessera {

TypeList AllTypes() {
  // clang-format off
  static constexpr const TypeDescriptor* kTypes[] = {
      &bloom::kType,
      &count_min::kType,
      &cuckoo::kType,
      &json::kType,
      &t_digest::kType,
      &time_series::kType,
      &top_k::kType,
      &vector_set::kType,
      &search::kType,
      &search::kSuggestionsType,
  };
  // clang-format on
  return kTypes;
}

CommandTable AllCommands() {
  CommandTable table = CoreCommands();
  for (const TypeDescriptor* type : AllTypes())
    for (const CommandRow& command : type->commands) table.AddOfModule(command, type->module.name, type->acl_category);
  return table;
}

std::span<const config::Option> AllOptionsWithTypes() {
  static const std::vector<config::Option> kOptions = [] {
    std::vector<config::Option> options(config::AllOptions().begin(), config::AllOptions().end());
    for (const TypeDescriptor* type : AllTypes())
      options.insert(options.end(), type->options.begin(), type->options.end());
    return options;
  }();
  return kOptions;
}

std::optional<std::vector<config::ModuleArgument>> ModuleArgumentsOf(std::string_view path) {
  const std::string_view file = path.substr(path.rfind('/') + 1);
  bool built_in = file == "rediscompat.so";  // part of Redis Stack, without data or commands
  std::vector<config::ModuleArgument> arguments;
  for (const TypeDescriptor* type : AllTypes()) {
    if (std::ranges::count(type->module.files, file) == 0) continue;
    built_in = true;
    arguments.insert(arguments.end(), type->arguments.begin(), type->arguments.end());
    for (const config::Option& option : type->options) arguments.push_back({option.name, &option});
  }
  return built_in ? std::optional(std::move(arguments)) : std::nullopt;
}

}  // namespace tessera
