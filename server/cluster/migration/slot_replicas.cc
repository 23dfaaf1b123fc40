#include "server/cluster/migration/slot_replicas.h"

#include <algorithm>
#include <vector>

#include "server/replication/replicas.h"

namespace tessera {
namespace {

// A failed replica may come back and stand for election until its data is too old. This assumes that it has the same
// options as this node.
bool MayBeElected(const cluster::NodeView& replica, const cluster::Options& options, int64_t now_ms) {
  if (replica.is(cluster::kNoFailover)) return false;
  if (!replica.is(cluster::kFail) || options.replica_validity_factor == 0) return true;
  return now_ms - replica.fail_since_ms <=
         options.repl_ping_replica_period_ms + options.node_timeout_ms * (options.replica_validity_factor + 1);
}

bool IsLinkOf(const Session& link, const cluster::NodeView& node) {
  const uint16_t port = link.replica->port;
  return (node.endpoint.port == port || node.endpoint.tls_port == port) &&
         node.endpoint.ip == Replicas::AddressOf(link);
}

}  // namespace

const cluster::NodeView* ElectableReplicaBehind(const cluster::Core& core, const Replicas& replicas, int64_t offset,
                                                int64_t now_ms) {
  std::vector<const Session*> confirmed;
  for (const Session* link : replicas.all()) {
    const Session::ReplicaSide& side = *link->replica;
    if (side.port != 0 && side.state == Session::ReplicaSide::State::kOnline && side.acknowledged >= offset)
      confirmed.push_back(link);
  }
  std::vector<const cluster::NodeView*> unconfirmed;
  for (const auto& [id, node] : core.nodes()) {
    if (node.primary != core.self()) continue;
    const auto is_its = [&replica = node](const Session* link) { return IsLinkOf(*link, replica); };
    if (std::erase_if(confirmed, is_its) == 0 && MayBeElected(node, core.options(), now_ms))
      unconfirmed.push_back(&node);
  }
  // Behind address translation a link does not show which node it belongs to. Then the links are counted, for
  // replicas that respond on the bus.
  const auto silent = std::ranges::find_if(
      unconfirmed, [](const cluster::NodeView* node) { return node->is(cluster::kPfail | cluster::kFail); });
  if (silent != unconfirmed.end()) return *silent;
  return unconfirmed.size() > confirmed.size() ? unconfirmed.front() : nullptr;
}

}  // namespace tessera
