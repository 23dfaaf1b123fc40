// The data types that have a TypeDescriptor, and the tables that include their entries.
#pragma once

#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "server/rows/command_table.h"
#include "server/values/type_descriptor.h"

namespace tessera {

TypeList AllTypes();

// Without the effect of `rename-command`.
CommandTable AllCommands();
std::span<const config::Option> AllOptionsWithTypes();

// The arguments of the module that this path of a `loadmodule` line names. Nothing if its types are not built in.
std::optional<std::vector<config::ModuleArgument>> ModuleArgumentsOf(std::string_view path);

}  // namespace tessera
