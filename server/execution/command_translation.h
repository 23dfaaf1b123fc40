// What streams and logs of cluster nodes say beyond the data, in words that mean something outside of a cluster too:
// nodes that move whole slots tell their replicas how far they are (CLUSTER SYNCSLOTS). The keys come and go by
// commands of their own.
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
