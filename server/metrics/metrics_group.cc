// Metrics of a failover group. All are absent on other nodes.
#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/cluster_shell.h"
#include "server/cluster/failover_group.h"
#include "server/metrics/metrics_rows.h"

namespace tessera::metrics {
namespace {

template <Value (*Get)(const FailoverGroup&)>
Value InGroup(Source s) {
  return s.services.group != nullptr ? Get(*s.services.group) : Value(kAbsent);
}

using G = const FailoverGroup&;

Value OwnGroupRole(G group) {
  const std::vector<GroupMember> members = group.Members();
  return Text(NameOf(std::ranges::find(members, true, &GroupMember::myself)->role));
}

Value GroupPrimary(G group) {
  const std::optional<GroupMember> primary = group.Primary();
  return primary ? fmt::format("{}:{}", primary->host, primary->port != 0 ? primary->port : primary->tls_port) : "";
}

Value GroupState(Source s) {
  if (s.services.group == nullptr) return kAbsent;
  const Replication& replication = s.services.replication;
  const bool linked = !replication.is_replica() || replication.primary_link_up();
  return Status{linked && s.services.group->epoch() != 0 && s.services.group->NotReadyReason().empty(), "ok", "fail"};
}

constexpr MetricRow kGroup[] = {
    {"failover_group", kText, InGroup<[](G g) -> Value { return g.name(); }>},
    {"failover_group_state", kText, GroupState, {"failover_group_state", "1 if this member works in its role."}},
    {"failover_group_role", kText, InGroup<OwnGroupRole>},
    {"failover_group_primary", kText, InGroup<GroupPrimary>},
    {"failover_group_serves_writes",
     kGauge,
     InGroup<[](G g) { return Flag(g.serves_writes()); }>,
     {"failover_group_serves_writes", "1 on the primary while it holds its lease."}},
    {"failover_group_epoch",
     kGauge,
     InGroup<[](G g) { return Uint(g.epoch()); }>,
     {"failover_group_epoch", "Epoch of the primary. It grows with every failover."}},
    {"failover_group_voters",
     kGauge,
     InGroup<[](G g) { return Int(g.voters()); }>,
     {"failover_group_voters", "Members that vote."}},
    {"failover_group_reachable_voters",
     kGauge,
     InGroup<[](G g) { return Int(g.reachable_voters()); }>,
     {"failover_group_reachable_voters", "Voters that this node reaches, itself included."}},
    {"failover_group_voters_version", kGauge,
     [](Source s) {
       return s.services.group != nullptr ? Uint(s.services.bus->core().voters().version) : Value(kAbsent);
     }},
};

}  // namespace

constinit const std::span<const MetricRow> kGroupRows = kGroup;

void GroupMemberLines(const MetricSources& sources, std::string& out) {
  if (sources.services.group == nullptr) return;
  int index = 0;
  for (const GroupMember& m : sources.services.group->Members())
    out += fmt::format(
        "failover_group_member{}:host={},port={},role={},health={},votes={:d},synchronised={:d},offset={},id={},"
        "electable={:d}\r\n",
        index++, m.host, m.port != 0 ? m.port : m.tls_port, NameOf(m.role), NameOf(m.health), m.votes, m.synchronised,
        m.offset, m.id.view(), m.may_be_elected);
}

}  // namespace tessera::metrics
