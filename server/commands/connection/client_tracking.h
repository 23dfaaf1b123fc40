// The subcommands of CLIENT for client-side caching; their rows are in client.cc, what they switch is in tracking.h.
#pragma once

#include "server/execution/context.h"

namespace tessera {

void ClientTrackingOnOff(CommandContext& ctx);
void ClientCaching(CommandContext& ctx);
void ClientGetredir(CommandContext& ctx);
void ClientTrackinginfo(CommandContext& ctx);

}  // namespace tessera
