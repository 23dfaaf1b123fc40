// The arguments of a `loadmodule` line. Before Redis 8, modules took their settings this way, under other names.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/config/option.h"

namespace tessera::config {

struct ModuleArgument {
  std::string_view name;
  const Option* option;                 // null if the argument has no effect
  std::string_view implied_value = {};  // if set, no value follows the name
};

// Translates true and false, and the -1 that stands for "unlimited".
std::string OptionValueOf(const ModuleArgument& argument, std::string_view value);

struct ModuleSettings {
  struct Setting {
    const Option* option;
    std::string value;
  };
  std::vector<Setting> settings;
  std::vector<std::string> warnings;  // they never quote a value, which may be a password
};

ModuleSettings ParseModuleArguments(std::span<const ModuleArgument> known, Words words);

}  // namespace tessera::config
