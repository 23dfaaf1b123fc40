// Keeps passwords out of SLOWLOG and MONITOR when a command fails before it has parsed them.
#pragma once

#include "protocol/ascii.h"
#include "server/execution/context.h"

namespace tessera {

// Hides the two arguments after each AUTH or AUTH2.
inline void HideCredentials(CommandContext& ctx) {
  for (size_t i = 1; i < ctx.argv.size(); ++i) {
    if (!protocol::EqualsIgnoreCase(ctx.argv[i], "AUTH") && !protocol::EqualsIgnoreCase(ctx.argv[i], "AUTH2")) continue;
    ctx.HideArgument(i + 1);
    ctx.HideArgument(i + 2);
  }
}

}  // namespace tessera
