// The addresses in cluster-seeds and failover-group-members.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tessera {

struct NodeAddress {
  std::string host;
  std::optional<uint16_t> port, bus_port;
};

std::vector<std::string> SplitNodeAddresses(std::string_view text);
// host[:port[@bus-port]]. An IPv6 address needs brackets when a port follows.
NodeAddress ParseNodeAddress(std::string_view word);

}  // namespace tessera
