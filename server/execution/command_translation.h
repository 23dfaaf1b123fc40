// Translates commands from a cluster node's stream or AOF for a server outside a cluster. During atomic slot migration,
// nodes report the progress to their replicas (CLUSTER SYNCSLOTS). Separate commands add and delete the keys.
#pragma once

#include <span>
#include <string_view>
#include <vector>

namespace tessera {

// The command itself, or what it means here: one that changes nothing becomes a PING, so that a transaction has as many
// commands as it was sent with. `words` holds what is returned if need be.
std::span<const std::string_view> TranslateCommand(std::span<const std::string_view> command,
                                                   std::vector<std::string_view>& words);

}  // namespace tessera
