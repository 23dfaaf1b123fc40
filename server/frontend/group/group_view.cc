#include "server/frontend/group/group_view.h"

#include "server/cluster/cluster_shell.h"
#include "server/cluster/failover_group.h"
#include "server/config/config.h"

namespace tessera {

GroupView ViewOfGroup(const Services& services, const GroupView& previous, int64_t now_ms) {
  const FailoverGroup& group = *services.group;
  const std::optional<GroupMember> primary = group.Primary();
  GroupView view{.name = group.name(),
                 .members = {},
                 .primary_id = primary ? primary->id.str() : previous.primary_id,
                 .epoch = primary ? group.epoch() : previous.epoch,
                 .node_timeout_ms = services.config.cluster_node_timeout,
                 .quorum = group.quorum(),
                 .reachable_voters = group.reachable_voters(),
                 .has_majority = group.has_majority(),
                 .serves = group.serves_writes(),
                 .failover_in_progress = group.failover_in_progress()};
  view.primary_since_ms = view.primary_id == previous.primary_id ? previous.primary_since_ms : now_ms;
  view.primary_age_ms = now_ms - view.primary_since_ms;
  for (const GroupMember& member : group.Members()) {
    const cluster::NodeView* node = services.bus->core().Find(member.id.view());
    const cluster::ClientEndpoint announced = node != nullptr ? node->endpoint.client : cluster::ClientEndpoint();
    view.members.push_back({.id = member.id.str(),
                            .ip = member.ip,
                            .host = member.host,
                            .ipv6_host = announced.ipv6.empty() ? member.host : announced.ipv6,
                            .port = member.port,
                            .tls_port = member.tls_port,
                            .sentinel_port = member.sentinel_port,
                            .primary_port = member.primary_port,
                            .self = member.myself,
                            .witness = member.role == GroupMember::Role::kWitness,
                            .down = member.health != GroupMember::Health::kUp,
                            .failed = member.health == GroupMember::Health::kFailed,
                            .follows_primary = member.follows.view() == view.primary_id,
                            .synchronised = member.synchronised,
                            .electable = member.may_be_elected,
                            .offset = member.offset,
                            .silent_ms = member.silent_ms});
  }
  return view;
}

}  // namespace tessera
