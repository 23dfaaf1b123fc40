// INFO of the whole cluster, as one standalone primary would report it.
//
// The section Server is that of the entry node. Connections are counted over all nodes, and keys, memory and commands
// over the primaries. Ratios, averages and texts are those of one primary.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace tessera::proxy {

struct NodeInfo {
  std::string_view text;
  bool owns_slots;
};

// The entry node comes first. `shards` includes those that have not replied.
std::string InfoTotals(std::span<const NodeInfo> nodes, size_t shards, int64_t port);

}  // namespace tessera::proxy
