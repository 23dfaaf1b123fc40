// The requests with which a blocked command waits on the shards of its keys. A shard only reports that another attempt
// may succeed, so no element is taken in vain.
#pragma once

#include <cstdint>
#include <vector>

#include "server/proxy/client_stream.h"
#include "server/proxy/cross_slot/copies.h"
#include "server/proxy/cross_slot/shards.h"

namespace tessera::proxy::cross_slot {

// `deadline_us` is monotonic, and 0 means never.
std::vector<Part> WaitsForKeys(const cluster::HashPrefixes& prefixes, const Command& command, const Wait& wait,
                               int64_t deadline_us, Shards& shards);

}  // namespace tessera::proxy::cross_slot
