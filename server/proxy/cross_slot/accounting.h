// What a finished command across slots adds to the statistics and the slow log of its entry node.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "server/proxy/client.h"
#include "server/proxy/cross_slot/plan.h"

namespace tessera::proxy::cross_slot {

// The shards count the commands that they have executed themselves.
void CountCommands(Client& client, const Plan& plan, size_t shards, bool is_exec);
// `began_us` is monotonic, or 0 if the command has only waited for keys.
void LogIfSlow(Client& client, std::string_view name, const Plan& plan, size_t shards, int64_t began_us);

}  // namespace tessera::proxy::cross_slot
