#include "server/cluster/failover_group.h"

#include <fmt/format.h>

#include <utility>

#include "cluster/bus/message.h"
#include "cluster/membership/quorum.h"
#include "server/cluster/bus/node_address.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/execution/server_state.h"
#include "server/replication/replication.h"

namespace tessera {

std::string_view NameOf(GroupMember::Role role) {
  constexpr std::string_view kNames[] = {"primary", "replica", "witness", "joining"};
  return kNames[static_cast<size_t>(role)];
}

std::string_view NameOf(GroupMember::Health health) {
  constexpr std::string_view kNames[] = {"up", "suspected", "failed"};
  return kNames[static_cast<size_t>(health)];
}

const cluster::Core& FailoverGroup::core() const { return shell_.core(); }
const std::string& FailoverGroup::name() const { return core().options().group.name; }
int FailoverGroup::voters() const { return core().Figures().voters; }
int FailoverGroup::reachable_voters() const { return core().Figures().reachable_voters; }

uint64_t FailoverGroup::epoch() const {
  const cluster::NodeView* primary = core().OwnerOf(0);
  return primary != nullptr ? primary->config_epoch : 0;
}

GroupMember FailoverGroup::Describe(const cluster::NodeView& node) const {
  using Role = GroupMember::Role;
  using Health = GroupMember::Health;
  const cluster::Endpoint& endpoint = node.endpoint;
  const NodeAddress listed = ParseNodeAddress(core().MemberName(node.id));
  GroupMember member;
  member.id = node.id;
  member.myself = node.is(cluster::kMyself);
  for (const std::string& host : {endpoint.hostname, endpoint.client.ipv4, listed.host, endpoint.ip})
    if (member.host.empty()) member.host = host;
  member.ip = endpoint.ip;
  member.port = cluster::PlainPortFor(endpoint);
  member.tls_port = cluster::TlsPortFor(endpoint);
  if (node.is(cluster::kNoAddress))
    (services_.config.tls_cluster ? member.tls_port : member.port) = listed.port.value_or(0);
  member.sentinel_port = node.member.sentinel_port;
  member.primary_port = node.member.primary_port;
  const bool witness = member.myself ? core().options().group.witness : (node.abilities & cluster::kWitness) != 0;
  member.role = cluster::ServesSlots(node)   ? Role::kPrimary
                : node.is(cluster::kReplica) ? Role::kReplica
                : witness                    ? Role::kWitness
                                             : Role::kJoining;
  member.health = node.is(cluster::kFail)    ? Health::kFailed
                  : node.is(cluster::kPfail) ? Health::kSuspected
                                             : Health::kUp;
  member.connected = member.myself || node.outbound_connected;
  member.votes = cluster::Votes(node);
  member.synchronised = member.role == Role::kReplica && node.copy.state == cluster::CopyState::kCurrent;
  member.may_be_elected = !witness && !node.is(cluster::kNoFailover);
  member.follows = node.primary;
  member.offset = member.myself ? services_.replication.offset() : node.offset;
  member.silent_ms = member.myself ? 0 : loop_.now().mono_ms() - std::max(node.data_received_ms, node.created_ms);
  return member;
}

std::vector<GroupMember> FailoverGroup::Members() const {
  std::vector<GroupMember> members;
  for (const auto& [id, node] : core().nodes())
    if (node.is(cluster::kMyself) || cluster::ServesSlots(node) || !core().MemberName(id).empty() ||
        (cluster::Votes(node) && !node.volume_lost))
      members.push_back(Describe(node));
  return members;
}

std::optional<GroupMember> FailoverGroup::Primary() const {
  const cluster::NodeView* primary = core().OwnerOf(0);
  return primary != nullptr ? std::optional(Describe(*primary)) : std::nullopt;
}

bool FailoverGroup::serves_writes() const {
  if (services_.replication.is_replica()) return false;
  const cluster::NodeView* primary = core().OwnerOf(0);
  if (primary == nullptr) return serves_alone_;
  return primary->is(cluster::kMyself) && core().ok();
}

bool FailoverGroup::failover_in_progress() const {
  return core().ManualFailoverInProgress() || core().hand_over() == cluster::HandOverState::kUnderWay;
}

bool FailoverGroup::accepts_replicas() const {
  return services_.replication.is_replica() || cluster::ServesSlots(core().me()) || serves_writes();
}

std::string FailoverGroup::WhyNotServing() const {
  if (core().options().group.witness) return "This node is a witness and holds no data";
  if (core().me().is(cluster::kReplica)) return "This replica has not found its primary";
  if (core().ComparesWithReplicas()) return "This node has restarted, and a replica may have more data";
  if (cluster::ServesSlots(core().me())) return "No majority of the failover group confirms this node as its primary";
  return "This node has not joined its failover group yet";
}

std::string FailoverGroup::FindRefusal() const {
  const std::optional<ClusterBus::Refusal> refusal = shell_.links().RecentRefusal();
  if (!refusal) return {};
  std::string member = fmt::format("at {}, bus port {},", refusal->host, refusal->bus_port);
  for (const std::string& name : core().options().group.members) {
    const NodeAddress listed = ParseNodeAddress(name);
    const int bus_port = listed.bus_port.value_or(listed.port.value_or(0) + cluster::kBusPortOffset);
    if (listed.host == refusal->host && bus_port == refusal->bus_port) member = name;
  }
  return fmt::format("member {} {}", member, refusal->reason);
}

std::string FailoverGroup::NotReadyReason() const {
  if (serves_writes()) return {};
  const std::string& awaited = core().GroupWaitsFor();
  if (!awaited.empty() || !has_majority()) {
    // The core cannot see why a link does not open.
    const std::string refusal = FindRefusal();
    if (awaited.empty())
      return "no majority of the failover group is reachable" + (refusal.empty() ? "" : ": " + refusal);
    return !refusal.empty() && awaited.ends_with("does not answer") ? refusal : awaited;
  }
  // A rolling restart must not stop the next member before this one counts.
  if (core().voters().next || (!cluster::Votes(core().me()) && !core().MemberName(core().self()).empty()))
    return "the voters of the failover group are changing";
  return core().options().group.witness || services_.replication.is_replica() ? "" : WhyNotServing();
}

bool FailoverGroup::MayServe() {
  shell_.CheckLeaseIfDue();
  // The gates have their own replies for replicas and for loading.
  return serves_writes() || services_.replication.is_replica() || services_.server_state.is_loading();
}

// Sentinel clients look for the new primary when they receive READONLY.
[[gnu::noinline]] Error FailoverGroup::WriteRefusal() {
  if (services_.config.target_sync_replicas != 0 && core().OwnerOf(0) == nullptr && serves_writes())
    return {ErrorCode::kNotServedHere,
            "CLUSTERDOWN The failover group has not formed yet, so writes cannot be replicated synchronously"};
  return MayServe() ? std::string() : "READONLY You can't write against a read only replica. " + WhyNotServing();
}

[[gnu::noinline]] std::string FailoverGroup::ReadRefusal() {
  if (MayServe()) return {};
  const bool allowed = services_.config.cluster_allow_reads_when_down || shell_.cannot_save();
  return allowed && cluster::ServesSlots(core().me()) ? std::string() : "MASTERDOWN " + WhyNotServing();
}

Error FailoverGroup::StartHandOver(const cluster::NodeId& to) {
  shell_.TellReplicationStatus();  // the disk may have failed just now
  return shell_.Run([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    return core.StartGroupFailover(now_ms, to, effects);
  });
}

Error FailoverGroup::ForceElection() {
  const cluster::NodeView* primary = core().OwnerOf(0);
  if (primary == nullptr || core().me().primary != primary->id || !cluster::Votes(core().me()))
    return std::string("ERR FAILOVER FORCE must be sent to a replica that is a member of the failover group");
  if (!primary->is(cluster::kPfail | cluster::kFail))
    return std::string("ERR The primary has not failed. FAILOVER without FORCE hands over and loses no write");
  if (!has_majority()) return std::string("ERR No majority of the voters is reachable");
  services_.replication.ApplyWaitingCommands();
  shell_.TellReplicationStatus();
  return shell_.Run([](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    return core.Failover(now_ms, cluster::FailoverMode::kForce, effects);
  });
}

Error FailoverGroup::TakeOver() {
  if (has_majority())
    return std::string(
        "ERR A majority of the voters is reachable and elects the primary by itself. If no replica stands for "
        "election, use FAILOVER FORCE");
  if (!core().voters().listed()) return std::string("ERR The failover group has not formed yet");
  if (core().options().group.witness) return std::string("ERR A witness cannot become the primary");
  services_.replication.ApplyWaitingCommands();
  shell_.TellReplicationStatus();
  return shell_.Run([](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    return core.Failover(now_ms, cluster::FailoverMode::kTakeover, effects);
  });
}

void FailoverGroup::NotifyIfChanged() {
  if (services_.group_listeners.empty()) return;
  std::string state = fmt::format("{} {}", epoch(), serves_writes());
  for (const GroupMember& m : Members())
    state +=
        fmt::format(",{} {} {} {} {} {} {} {} {} {} {}", m.id.view(), m.host, m.ip, m.port, m.tls_port, m.sentinel_port,
                    m.primary_port, NameOf(m.role), NameOf(m.health), m.synchronised, m.follows.view());
  if (std::exchange(notified_state_, state) == state) return;
  loop_.Post([this] {
    for (const auto& listener : services_.group_listeners) listener();
  });
}

}  // namespace tessera
