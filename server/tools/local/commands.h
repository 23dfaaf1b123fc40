// `tessera-cluster up`, `down` and `wipe`.
#pragma once

#include "server/tools/cli/definition.h"

namespace tessera::tools {

extern const CommandDefinition kUpCommand, kDownCommand, kWipeCommand;

OptionDefinition DataOption(LocalArguments& local);
// All that describe the nodes on this machine.
OptionDefinition ServerOption(LocalArguments& local);

}  // namespace tessera::tools
