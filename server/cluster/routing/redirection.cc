#include "server/cluster/routing/redirection.h"

#include <fmt/format.h>

#include "server/config/config.h"

namespace tessera {

Error ReplyFor(const cluster::Core& core, const Route& route, const Session& session) {
  const auto redirection = [&](std::string_view how) {
    if (session.is_forwarded()) return fmt::format("{} {} {}", how, route.slot, route.to->id.view());
    const cluster::Audience who = AudienceOf(session);
    return fmt::format("{} {} {}:{}", how, route.slot, PreferredHost(core, *route.to, who),
                       cluster::PortFor(route.to->endpoint, who));
  };
  switch (route.kind) {
    case Route::Kind::kServe:
      break;
    case Route::Kind::kMoved:
      return {ErrorCode::kNotServedHere, redirection("MOVED")};
    case Route::Kind::kMovedByPrefix:
      // After MOVED, a cluster client would reload the slot map, and send the request to the same node again.
      return {ErrorCode::kNotServedHere, redirection(session.is_forwarded() ? "MOVED" : "ASK")};
    case Route::Kind::kAsk:
      return {ErrorCode::kKeyIsMoving, redirection("ASK")};
    case Route::Kind::kCrossSlot:
      return {ErrorCode::kNotServedHere, "CROSSSLOT Keys in request don't hash to the same slot"};
    case Route::Kind::kCrossShard:
      return {ErrorCode::kNotServedHere, std::string(kCrossShardError)};
    case Route::Kind::kSlotUnassigned:
      return {ErrorCode::kNotServedHere, "CLUSTERDOWN Hash slot not served"};
    case Route::Kind::kClusterDown:
      return {ErrorCode::kNotServedHere, "CLUSTERDOWN The cluster is down"};
    case Route::Kind::kOnlyReads:
      return {ErrorCode::kNotServedHere, "CLUSTERDOWN The cluster is down and only accepts read commands"};
    case Route::Kind::kKeysAreSplit:
      return {ErrorCode::kKeyIsMoving, "TRYAGAIN Multiple keys request during rehashing of slot"};
    case Route::Kind::kStaleCopies:
      return {ErrorCode::kKeyIsMoving,
              "TRYAGAIN An interrupted MIGRATE may have left copies on the target, which are being deleted"};
  }
  return {};
}

cluster::Audience AudienceOf(const Session& session) {
  // A session's peer is "ip:port", an IPv6 address in brackets; ::ffff:1.2.3.4 came over IPv4.
  return {.tls = session.tls, .ipv6 = session.peer.starts_with('[') && !session.peer.starts_with("[::ffff:")};
}

std::string PreferredHost(const cluster::Core& core, const cluster::NodeView& node, cluster::Audience who) {
  using config::EndpointType;
  switch (static_cast<EndpointType>(core.options().preferred_endpoint_type)) {
    case EndpointType::kIp:
      return cluster::IpFor(node.endpoint, who);
    case EndpointType::kHostname:
      return node.endpoint.hostname.empty() ? "?" : node.endpoint.hostname;
    case EndpointType::kUnknown:
      break;
  }
  return {};
}

const cluster::NodeView* FindByClientAddress(const cluster::Core& core, std::string_view host, uint16_t port) {
  for (const auto& [id, node] : core.nodes()) {
    const cluster::Endpoint& e = node.endpoint;
    if (e.client == cluster::ClientEndpoint() || e.ip.empty() ||
        (cluster::PlainPortFor(e) != port && cluster::TlsPortFor(e) != port))
      continue;
    if (host == cluster::IpFor(e, {.ipv6 = false}) || host == cluster::IpFor(e, {.ipv6 = true})) return &node;
  }
  return nullptr;
}

}  // namespace tessera
