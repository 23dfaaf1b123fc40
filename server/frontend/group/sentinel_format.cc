#include "server/frontend/group/sentinel_format.h"

#include <fmt/format.h>

namespace tessera::sentinel {
namespace {

using cluster::Audience;
using Member = GroupView::Member;

std::string JoinHostPort(const std::string& host, uint16_t port) {
  return host.find(':') == std::string::npos ? fmt::format("{}:{}", host, port) : fmt::format("[{}]:{}", host, port);
}

std::string DataAddress(const Member& member, Audience client) {
  return fmt::format("{} {}", member.HostFor(client), member.PortFor(client));
}

std::string ReplicaName(const Member& member, Audience client) {
  return JoinHostPort(member.HostFor(client), member.PortFor(client));
}

size_t CountReplicas(const GroupView& view) {
  return static_cast<size_t>(std::ranges::count_if(view.members, [&](const Member& m) { return view.IsReplica(m); }));
}

size_t CountOtherSentinels(const GroupView& view) {
  return static_cast<size_t>(
      std::ranges::count_if(view.members, [&](const Member& m) { return view.IsOtherSentinel(m); }));
}

struct Instance {
  std::string name;
  uint16_t port;
  std::string_view role;
  bool down;
  bool failed = false, in_failover = false;
};

// The fields that all kinds of instance begin with. Nodes exchange state on the bus, so there are no command links.
Fields CommonFields(const GroupView& view, const Member& member, const Instance& instance, Audience client) {
  const std::string silent_ms = fmt::to_string(member.silent_ms);
  Fields fields = {{"name", instance.name},
                   {"ip", member.HostFor(client)},
                   {"port", fmt::to_string(instance.port)},
                   {"runid", member.id},
                   {"flags", fmt::format("{}{}{}{}{}", instance.down ? "s_down," : "", instance.failed ? "o_down," : "",
                                         instance.role, member.down ? ",disconnected" : "",
                                         instance.in_failover ? ",failover_in_progress" : "")},
                   {"link-pending-commands", "0"},
                   {"link-refcount", "1"},
                   {"last-ping-sent", member.down ? silent_ms : "0"},
                   {"last-ok-ping-reply", silent_ms},
                   {"last-ping-reply", silent_ms}};
  const std::string down_ms = fmt::to_string(std::max<int64_t>(member.silent_ms - view.node_timeout_ms, 0));
  if (instance.down) fields.emplace_back("s-down-time", down_ms);
  if (instance.failed) fields.emplace_back("o-down-time", down_ms);
  fields.emplace_back("down-after-milliseconds", fmt::to_string(view.node_timeout_ms));
  if (instance.role == "sentinel") return fields;
  fields.insert(fields.end(), {{"info-refresh", silent_ms},
                               {"role-reported", std::string(instance.role)},
                               {"role-reported-time", fmt::to_string(view.primary_age_ms)}});
  return fields;
}

}  // namespace

Fields PrimaryFields(const GroupView& view, Audience client) {
  const Member& primary = *view.primary();
  Fields fields = CommonFields(view, primary,
                               {.name = view.name,
                                .port = primary.PortFor(client),
                                .role = "master",
                                .down = view.working_primary() == nullptr,
                                .failed = primary.failed,
                                .in_failover = view.failover_in_progress},
                               client);
  fields.insert(fields.end(), {{"config-epoch", fmt::to_string(view.epoch)},
                               {"num-slaves", fmt::to_string(CountReplicas(view))},
                               {"num-other-sentinels", fmt::to_string(CountOtherSentinels(view))},
                               {"quorum", fmt::to_string(view.quorum)},
                               {"failover-timeout", fmt::to_string(2 * view.node_timeout_ms)},
                               {"parallel-syncs", fmt::to_string(std::max<size_t>(CountReplicas(view), 1))}});
  return fields;
}

Fields ReplicaFields(const GroupView& view, const Member& replica, Audience client) {
  Fields fields = CommonFields(
      view, replica,
      {.name = ReplicaName(replica, client), .port = replica.PortFor(client), .role = "slave", .down = replica.down},
      client);
  const Member* primary = replica.follows_primary ? view.primary() : nullptr;
  const bool linked = primary != nullptr && !primary->down && !replica.down && replica.synchronised;
  fields.insert(fields.end(), {{"master-link-down-time",
                                fmt::to_string(primary != nullptr && primary->down ? primary->silent_ms : 0)},
                               {"master-link-status", linked ? "ok" : "err"},
                               {"master-host", primary != nullptr ? primary->HostFor(client) : "?"},
                               {"master-port", fmt::to_string(primary != nullptr ? primary->PortFor(client) : 0)},
                               {"slave-priority", replica.electable ? "100" : "0"},
                               {"slave-repl-offset", fmt::to_string(replica.offset)},
                               {"replica-announced", "1"}});
  return fields;
}

Fields SentinelFields(const GroupView& view, const Member& sentinel, Audience client) {
  Fields fields = CommonFields(
      view, sentinel, {.name = sentinel.id, .port = sentinel.sentinel_port, .role = "sentinel", .down = sentinel.down},
      client);
  fields.insert(
      fields.end(),
      {{"last-hello-message", fmt::to_string(sentinel.silent_ms)}, {"voted-leader", "?"}, {"voted-leader-epoch", "0"}});
  return fields;
}

std::string InfoLines(const GroupView& view, Audience client) {
  const Member* primary = view.primary();
  std::string lines = fmt::format(
      "sentinel_masters:{}\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\nsentinel_total_tilt:0\r\n"
      "sentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\nsentinel_simulate_failure_flags:0\r\n",
      primary != nullptr ? 1 : 0);
  if (primary == nullptr) return lines;
  const std::string_view status = primary->failed ? "odown" : view.working_primary() == nullptr ? "sdown" : "ok";
  return lines + fmt::format("master0:name={},status={},address={}:{},slaves={},sentinels={}\r\n", view.name, status,
                             primary->HostFor(client), primary->PortFor(client), CountReplicas(view),
                             CountOtherSentinels(view) + 1);
}

std::vector<Event> EventsBetween(const GroupView& before, const GroupView& now, Audience client) {
  std::vector<Event> events;
  const Member* primary = now.primary();
  if (primary == nullptr) return events;
  const Member* old_primary = before.primary();
  const std::string monitored = fmt::format("{} {}", now.name, DataAddress(*primary, client));
  // A primary that has moved to another address is a new one for clients.
  const bool switched = old_primary != nullptr && (old_primary->id != primary->id ||
                                                   DataAddress(*old_primary, client) != DataAddress(*primary, client));
  if (now.epoch != before.epoch) events.push_back({"+new-epoch", fmt::to_string(now.epoch)});
  if (switched) {
    events.push_back({"+switch-master", fmt::format("{} {} {}", now.name, DataAddress(*old_primary, client),
                                                    DataAddress(*primary, client))});
  }

  const bool same_primary = old_primary != nullptr && !switched;
  const bool down = now.working_primary() == nullptr;
  if (down != (same_primary && before.working_primary() == nullptr))
    events.push_back({down ? "+sdown" : "-sdown", "master " + monitored});
  if (primary->failed && !(same_primary && old_primary->failed))
    events.push_back({"+odown", fmt::format("master {0} #quorum {1}/{1}", monitored, now.quorum)});
  if (!primary->failed && same_primary && old_primary->failed) events.push_back({"-odown", "master " + monitored});

  // After a switch Sentinel announces all replicas again. node-redis relies on that: it misses +switch-master.
  for (const Member& member : now.members) {
    const Member* old = before.Find(member.id);
    const auto report = [&](std::string_view added, bool known, const std::string& instance) {
      const std::string message = fmt::format("{} @ {}", instance, monitored);
      if (!known) events.push_back({added, message});
      if (member.down != (known && old->down)) events.push_back({member.down ? "+sdown" : "-sdown", message});
    };
    const bool same_address = old != nullptr && DataAddress(*old, client) == DataAddress(member, client);
    if (now.IsReplica(member)) {
      report("+slave", same_primary && same_address && before.IsReplica(*old),
             fmt::format("slave {} {}", ReplicaName(member, client), DataAddress(member, client)));
    }
    if (now.IsOtherSentinel(member)) {
      report("+sentinel", same_address && old->sentinel_port == member.sentinel_port,
             fmt::format("sentinel {} {} {}", member.id, member.HostFor(client), member.sentinel_port));
    }
  }
  return events;
}

}  // namespace tessera::sentinel
