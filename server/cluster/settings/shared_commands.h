// Runs a client's command on all nodes, as a change of the shared settings. Loop thread.
#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "protocol/resp_reply.h"
#include "server/cluster/settings/entries.h"
#include "server/execution/context.h"

namespace tessera::shared {

// Replies and returns false unless the client may run the command.
bool RequirePermission(CommandContext& ctx, const std::vector<std::string_view>& command);

// The client needs the permission for `command`. `build` gets that command, and fills in the reply for a success.
using BuildWithReply = std::function<Error(Argv command, const State&, Change&, protocol::Reply&)>;
void ProposeAndReply(CommandContext& ctx, const std::vector<std::string_view>& command, BuildWithReply build);

// `command` has a builder (shared_changes.h), and the right number of arguments.
void RunOnAllNodes(CommandContext& ctx, const CommandRow& row, Argv command, bool as_one_server);

// On primary-port, a change of users or options must outlive a failover. Returns true if it has taken the command over.
bool RunOnAllMembers(CommandContext& ctx);
// A transaction cannot wait for the other nodes, so its change has run on this node. It now follows on the others.
void RepeatOnAllMembers(CommandContext& ctx, Argv command);

}  // namespace tessera::shared
