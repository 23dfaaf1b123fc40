// SCRIPT DEBUG: runs a client's script under a debugger, in one of two ways.
//   YES   in a process that is forked for it, so that nobody waits and nothing it changes stays. That process has the
//   client's
//         socket and none of the server's others, nor its files.
//   SYNC  here: everybody waits until the session is over, and what the script has changed stays.
// Either way the client is disconnected after the script's reply.
#pragma once

#include <functional>

#include "server/scripting/function.h"

namespace tessera {

struct CommandContext;

// Whether the client still has replies to earlier commands to come, between which a session would get.
bool IsInPipeline(const CommandContext& ctx);

// `run` executes the EVAL with the given settings.
using DebuggedRun = std::function<void(const scripting::Debugging&)>;
void DebugScript(CommandContext& ctx, const DebuggedRun& run);

}  // namespace tessera
