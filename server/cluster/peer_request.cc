#include "server/cluster/peer_request.h"

#include <fmt/format.h>

#include <utility>

#include "server/config/config.h"

namespace tessera {

PeerAddress ClientPortOf(const cluster::Endpoint& node, const config::Config& config) {
  return {.host = node.ip, .port = config.tls_cluster ? node.tls_port : node.port, .tls = config.tls_cluster};
}

std::unique_ptr<PeerCall> RequestFromNode(Services& services, const cluster::Endpoint& node,
                                          PeerClient::Command command,
                                          std::function<void(const std::string& reason)> refused,
                                          std::string_view name) {
  // The callers have deadlines of their own for the whole operation.
  PeerClient::Request request{
      .peer = ClientPortOf(node, services.config), .commands = {}, .timeout_ms = 0, .pooled = false};
  // The command works without the name, which an ACL may forbid.
  if (!name.empty()) request.commands.push_back({"CLIENT", "SETNAME", std::string(name)});
  request.commands.push_back(std::move(command));
  return services.peers.Call(std::move(request), [refused = std::move(refused)](const PeerClient::Result& result) {
    if (!result.ok()) return refused(result.failure);
    if (result.replies.back().IsError()) refused(fmt::format("it answers '-{}'", result.replies.back().text));
  });
}

}  // namespace tessera
