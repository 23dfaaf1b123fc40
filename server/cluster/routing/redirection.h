// The addresses that clients get from a cluster node, and its replies to requests that it does not serve.
#pragma once

#include <string>
#include <string_view>

#include "cluster/core.h"
#include "protocol/error.h"
#include "server/clients/session.h"
#include "server/execution/route.h"

namespace tessera {

// MOVED, ASK, TRYAGAIN, CROSSSLOT or CLUSTERDOWN. No error if the route is local.
Error ReplyFor(const cluster::Core& core, const Route& route, const Session& session);

// Follows from how the client is connected.
cluster::Audience AudienceOf(const Session& session);
// An address, a host name or nothing, as cluster-preferred-endpoint-type says.
std::string PreferredHost(const cluster::Core& core, const cluster::NodeView& node, cluster::Audience who);
// The node with this address for clients, if its peers use another one. Null if there is none. redis-cli names the
// target of MIGRATE by such an address, which this node may be unable to reach.
const cluster::NodeView* FindByClientAddress(const cluster::Core& core, std::string_view host, uint16_t port);

}  // namespace tessera
