// CONFIG INFO: the type, flags and valid values of options, from the option table.
#pragma once

namespace tessera {

struct CommandContext;

void ConfigInfo(CommandContext& ctx);

}  // namespace tessera
