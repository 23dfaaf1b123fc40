// The data types that have a TypeDescriptor, and the tables that include their entries.
#pragma once

#include <span>
#include <string_view>

#include "server/rows/command_table.h"
#include "server/values/type_descriptor.h"

namespace tessera {

TypeList AllTypes();

// Without the effect of `rename-command`.
CommandTable AllCommands();
std::span<const config::Option> AllOptionsWithTypes();

// Whether this path of a `loadmodule` line names a module whose types are built in.
bool IsBuiltInModule(std::string_view path);

}  // namespace tessera
