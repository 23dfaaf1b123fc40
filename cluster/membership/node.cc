#include "cluster/membership/node.h"

#include <fmt/format.h>

namespace tessera::cluster {

std::string NodeName(const NodeView& node) {
  if (!node.human_nodename.empty()) return fmt::format("{} ({})", node.id.view(), node.human_nodename);
  if (node.endpoint.ip.empty()) return node.id.str();
  return fmt::format("{} ({}:{})", node.id.view(), node.endpoint.ip,
                     node.endpoint.port ? node.endpoint.port : node.endpoint.tls_port);
}

}  // namespace tessera::cluster
