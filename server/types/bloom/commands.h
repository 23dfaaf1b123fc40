// The BF.* commands, and the options for the filters that BF.ADD creates.
#pragma once

#include <span>

#include "server/config/module_arguments.h"
#include "server/config/option.h"
#include "server/rows/command.h"

namespace tessera::bloom {

std::span<const CommandRow> Commands();
std::span<const config::Option> Options();
std::span<const config::ModuleArgument> ModuleArguments();

}  // namespace tessera::bloom
