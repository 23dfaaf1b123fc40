// How a node is admitted to forward the requests of its proxy-port, and how the clients of that port are numbered.
//
//   CLUSTER FORWARD                        ->  a challenge
//   CLUSTER FORWARD version node-id proof  ->  the run id; the socket then carries frames (proxy/channel.h)
//
// A forwarding node names its clients' users, so it can act as any of them. It therefore needs both the permission for
// this command and the cluster's secret. A client lacks the secret, and a host that has joined the bus lacks the login.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

#include "cluster/core.h"
#include "server/config/config.h"

namespace tessera {

// The version of proxy/wire.h. Both nodes must have the same.
inline constexpr std::string_view kForwardingVersion = "6";

inline std::string ForwardingProof(const cluster::Core& core, std::string_view from, std::string_view to,
                                   std::string_view challenge) {
  return std::to_string(core.SecretDigest(std::string("forward ").append(from).append(to).append(challenge)));
}

// The bus detects a failed node. This only ends a link that has broken between two healthy ones.
inline int64_t LinkTimeoutMs(const config::Config& config) {
  return std::max<int64_t>(config.proxy_timeout_ms, config.cluster_node_timeout);
}

// The ids of a node's clients on proxy-port are counted from here, so that an id is valid on every node. They stay
// below 2^53, because some client libraries read them as floating-point numbers.
inline uint64_t FirstProxyClientId(const cluster::NodeId& node) {
  const std::string_view digits = node.view().substr(0, 5);
  uint64_t number = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), number, 16);
  return (number + 1) << 32;
}

// The other node that has given out this id, or null.
inline const cluster::NodeView* OtherNodeOfClient(const cluster::Core& core, uint64_t client_id) {
  for (const auto& [id, node] : core.nodes())
    if (FirstProxyClientId(id) >> 32 == client_id >> 32 && id != core.self()) return &node;
  return nullptr;
}

}  // namespace tessera
