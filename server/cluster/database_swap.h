// SWAPDB in a cluster. It is available only on proxy-port, as a transaction that locks all slots. Each shard swaps its
// own databases, and passes the command on to its replicas and its AOF. An atomic slot migration fails, as at FLUSHALL.
#pragma once

#include <optional>

#include "protocol/error.h"
#include "server/execution/context.h"

namespace tessera::database_swap {

// The higher of the two databases. Nothing if the command is no SWAPDB, or would change nothing.
std::optional<int> HigherDatabase(const CommandRow& row, Argv argv, int databases);

// For the handler: the command must not run on one shard alone.
Error Refusal(const CommandContext& ctx);
// Why this shard cannot prepare a swap.
Error RefusalToPrepare(const Services& services);

// Other shards may have swapped already, so keys that this node imported now would be swapped twice.
bool IsPrepared(const Services& services);

}  // namespace tessera::database_swap
