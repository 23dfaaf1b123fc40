#include "server/status/survey.h"

#include <algorithm>

#include "cluster/base/text.h"
#include "protocol/error_kind.h"

namespace tessera::status {
namespace {

using protocol::Reply;

std::string VersionIn(const Fields& info) {
  if (info.Has("tessera_version")) return "Tessera " + info.Text("tessera_version");
  if (info.Has("valkey_version")) return "Valkey " + info.Text("valkey_version");
  return info.Has("redis_version") ? "Redis " + info.Text("redis_version") : "";
}

constexpr const char* kAtClientLimit = "has reached maxclients, and refuses new connections";

bool CanEvict(const Fields& info) {
  const std::string policy = info.Text("maxmemory_policy");
  if (!policy.starts_with("volatile") || !info.Keys()) return policy != "noeviction";
  return std::ranges::any_of(info.Numbered("db"), [](const Fields& db) { return db.Number("expires") > 0; });
}

std::optional<TieringReport> TieringIn(const Fields& info) {
  if (!info.Has("tiering_status")) return std::nullopt;
  TieringReport report = {.values = std::max<int64_t>(info.Number("tiering_values"), 0),
                          .bytes = std::max<int64_t>(info.Number("tiering_value_bytes"), 0),
                          .capacity = std::max<int64_t>(info.Number("tiering_capacity_bytes"), 0),
                          .damaged_records = info.Number("tiering_damaged_records")};
  for (size_t i = 0; i < std::size(TieringReport::kStateNames); ++i)
    if (info.Text("tiering_status") == TieringReport::kStateNames[i])
      report.state = static_cast<TieringReport::State>(i);
  return report;
}

std::optional<VotingReport> VotingIn(const Fields& info) {
  if (!info.Has("voting")) return std::nullopt;
  const Fields voting = Fields::OfValue(info.Text("voting"));
  VotingReport report = {voting.Text("option"), voting.Number("version")};
  report.lists.push_back({voting.Number("listed"), voting.Number("votes") == 1});
  if (voting.Has("next_listed"))
    report.lists.push_back({voting.Number("next_listed"), voting.Number("next_votes") == 1});
  return report;
}

FailoverRules RulesIn(const Fields& info) {
  const auto count = [](int64_t number) { return std::clamp<int64_t>(number, 0, INT32_MAX); };
  if (info.Has("failover_rules")) {
    const Fields rules = Fields::OfValue(info.Text("failover_rules"));
    return {.would_stand = rules.Number("would_stand") == 1,
            .sync_eligible = rules.Number("sync_eligible") == 1,
            .minimum = {count(rules.Number("min_replicas")), count(rules.Number("min_in_sync"))}};
  }
  // This field is present if min-replicas-to-write is in effect, whatever its value.
  const bool needs_replicas = info.Has("min_slaves_good_slaves");
  return {.minimum = {.replicas = needs_replicas ? 1 : 0}, .minimum_may_be_higher = needs_replicas};
}

bool IsOutOfMemory(const Fields& info) {
  const int64_t limit = info.Number("maxmemory");
  // While its disk has space, a node refuses writes only if the memory is full of data that cannot move, such as keys.
  const bool can_spill = info.Text("tiering_status") == "ok";
  if (can_spill && !info.Has("errorstat_OOM")) return false;
  // A full node falls just below its limit whenever it frees the buffers of a refused request.
  const int64_t margin = info.Has("errorstat_OOM") && !can_spill ? limit / 50 : 0;
  return limit > 0 && !CanEvict(info) &&
         info.Number("used_memory") - info.Number("mem_not_counted_for_evict") >= limit - margin;
}

std::string ClientErrorsIn(const Fields& info) {
  const int64_t client_limit = info.Number("maxclients");
  if (info.Number("loading") == 1) return "is loading its data";
  if (const auto tiering = TieringIn(info); tiering && tiering->disk_fails())
    return "cannot use the disk that holds its cold values";
  if (IsOutOfMemory(info)) return "has reached maxmemory, and refuses writes";
  if (client_limit > 0 && info.Number("connected_clients") >= client_limit - info.Number("cluster_connections"))
    return kAtClientLimit;
  if (info.Find("min_slaves_good_slaves") == 0)
    return "has too few replicas for min-replicas-to-write, and refuses writes";
  // INFO does not show stop-writes-on-bgsave-error, only its effect.
  const bool cannot_save = info.Text("rdb_last_bgsave_status") == "err" && info.Has("errorstat_MISCONF");
  if (info.Number("disk_wait_ms") != 0 && info.Text("aof_last_write_status") == "err")
    return "has a disk that does not respond, and refuses writes";
  if (cannot_save || info.Text("aof_last_write_status") == "err") return "cannot write to its disk, and refuses writes";
  return {};
}

void ReadSaturation(const Fields& info, NodeReport& report) {
  const auto amount = [&info](std::string_view field) { return Plausible(info.Number(field)); };
  report.script_memory = amount("used_memory_scripts") + amount("used_memory_vm_total");
  report.client_memory = amount("mem_clients_normal");
  report.resident_memory = amount("used_memory_rss");
  report.available_memory =
      amount(amount("container_memory_limit") != 0 ? "container_memory_limit" : "total_system_memory");
  report.connections = amount("connected_clients") + amount("cluster_connections");
  report.connection_limit = amount("maxclients");
}

NodeReport ReportIn(const Fields& info) {
  NodeReport report;
  report.version = VersionIn(info);
  report.zone = info.Text("availability_zone");
  report.host = info.Text("availability_host");
  report.loading = info.Number("loading") == 1;
  report.disk_fails = info.Text("aof_last_write_status") == "err" || info.Text("rdb_last_bgsave_status") == "err";
  report.disk_problem = info.Text("disk_problem");
  report.disk_wait_ms = info.Number("disk_wait_ms");
  report.evicts = CanEvict(info);
  report.is_proxy_port = info.Has("proxy_unreachable_shards") && info.Find("cluster_enabled") == 0;
  if (report.is_proxy_port) {
    report.unreachable_shards = info.Number("proxy_unreachable_shards");
    report.refusing_shards = info.Number("proxy_refusing_shards");
  } else {
    report.client_errors = ClientErrorsIn(info);
    if (info.Number("proxy_cut_off") == 1) report.cut_off = info.Text("not_ready_because");
  }
  report.is_replica = info.Has("master_host");
  report.link_is_up = info.Text("master_link_status") == "up";
  report.is_outside_in_sync_set = info.Find("in_sync") == 0;
  report.refuses_writes = !report.is_replica &&
                          (info.Text("failover_group_serves_writes") == "0" || info.Text("sync_accepts_writes") == "0");
  report.offset = info.Find(report.is_replica ? "slave_repl_offset" : "master_repl_offset");
  report.memory = info.Find("used_memory");
  report.memory_limit = info.Number("maxmemory");
  ReadSaturation(info, report);
  report.saved_memory = info.Number("compression_saved_bytes");
  report.tiering = TieringIn(info);
  report.fill = {static_cast<uint64_t>(std::max<int64_t>(info.Number("data_bytes"), 0)),
                 static_cast<uint64_t>(std::max<int64_t>(info.Number("data_capacity_bytes"), 0))};
  report.keys = info.Keys();
  report.requests_per_s = info.Find("instantaneous_ops_per_sec");
  report.clients = info.Find("connected_clients");
  report.lists_replicas = info.Has("connected_slaves");
  for (const char* field : {"role", "maxmemory", "rdb_last_bgsave_status"})
    if (!info.Has(field)) report.unknown.emplace_back(field);
  report.voters = info.Number("failover_group_voters");
  report.reachable_voters = info.Number("failover_group_reachable_voters");
  report.voting = VotingIn(info);
  report.rules = RulesIn(info);
  report.has_shape = info.Has("cluster_plan_state");
  report.other_users = info.Number("nodes_with_other_users");
  report.other_functions = info.Number("nodes_with_other_functions");
  report.other_options = info.Number("nodes_with_other_options");
  report.slots_used_together = info.Text("cluster_slots_used_together");
  const std::string options = info.Text("uniform_options");
  for (const std::string_view option : cluster::Split(options, ',', true)) report.uniform_options.emplace_back(option);
  const std::string warnings = info.Text("config_warnings");
  for (size_t begin = 0; begin < warnings.size();) {
    const size_t end = std::min(warnings.find("; ", begin), warnings.size());
    report.config_warnings.push_back(warnings.substr(begin, end - begin));
    begin = end + 2;
  }
  ReadActivity(info, report);
  return report;
}

void ListCluster(const Address& first, std::string_view cluster_nodes, Survey& survey) {
  for (ListedNode& node : ParseClusterNodes(cluster_nodes)) {
    // A node learns its own address from the others.
    if (node.myself && node.address.host.empty()) node.address = first;
    survey.members.push_back({.id = node.id,
                              .address = node.address,
                              .hostname = node.hostname,
                              .role = node.is_primary ? Member::Role::kPrimary : Member::Role::kReplica,
                              .health = node.failed      ? Member::Health::kFailed
                                        : node.suspected ? Member::Health::kSuspected
                                                         : Member::Health::kUp,
                              .is_first = node.myself,
                              .is_electable = !node.no_failover,
                              .primary_id = node.primary_id,
                              .slots = node.slots});
  }
}

void ListGroup(const Fields& info, Survey& survey) {
  survey.group_name = info.Text("failover_group");
  for (const Fields& listed : info.Numbered("failover_group_member")) {
    const std::string role = listed.Text("role"), health = listed.Text("health");
    survey.members.push_back({.id = listed.Text("id"),
                              .address = listed.AddressIn("host", "port"),
                              .role = role == "primary"   ? Member::Role::kPrimary
                                      : role == "replica" ? Member::Role::kReplica
                                      : role == "witness" ? Member::Role::kWitness
                                                          : Member::Role::kJoining,
                              .health = health == "failed"      ? Member::Health::kFailed
                                        : health == "suspected" ? Member::Health::kSuspected
                                                                : Member::Health::kUp,
                              .is_electable = listed.Text("electable") != "0"});
  }
}

void ListServer(const Address& first, const Fields& info, Survey& survey) {
  const bool is_replica = info.Has("master_host");
  if (is_replica) survey.members.push_back({.id = "primary", .address = info.AddressIn("master_host", "master_port")});
  survey.members.push_back({.id = "first",
                            .address = first,
                            .role = is_replica ? Member::Role::kReplica : Member::Role::kPrimary,
                            .is_first = true});
  for (const Fields& replica : info.Numbered("slave")) {
    if (replica.Number("port") == 0) continue;  // a backup in progress
    survey.members.push_back(
        {.id = "replica",
         .address = replica.AddressIn("ip", "port"),
         .role = Member::Role::kReplica,
         .is_queried = false,
         .report = {
             .is_replica = true, .link_is_up = replica.Text("state") == "online", .offset = replica.Find("offset")}});
  }
}

// In Valkey's format or in Redis's.
void AddMigrations(const Reply& listed, NodeReport& report) {
  constexpr std::string_view kEnded[] = {"success", "completed", "failed", "cancelled", "canceled"};
  for (const Reply& job : listed.elements) {
    const auto text = [&job](std::string_view valkey_name, std::string_view redis_name) {
      return ValueIn(job, valkey_name).text + ValueIn(job, redis_name).text;
    };
    const std::string target = text("target_node", "dest");
    if (!target.empty() && std::ranges::find(kEnded, ValueIn(job, "state").text) == std::end(kEnded))
      report.migrations.push_back({text("source_node", "source"), target, ParseRanges(text("slot_ranges", "slots"))});
  }
}

void AddOpenSlots(std::string_view cluster_nodes, NodeReport& report) {
  const size_t flag = cluster_nodes.find(" myself,");
  if (flag == cluster_nodes.npos) return;
  const std::string_view rest = cluster_nodes.substr(cluster_nodes.rfind('\n', flag) + 1);
  for (ListedNode& node : ParseClusterNodes(rest.substr(0, rest.find('\n')))) {
    report.migrating = std::move(node.migrating);
    report.importing = std::move(node.importing);
  }
}

}  // namespace

const Reply& ValueIn(const Reply& map, std::string_view name) {
  static const Reply kNull;
  for (size_t i = 0; i + 1 < map.elements.size(); i += 2)
    if (map.elements[i].text == name) return map.elements[i + 1];
  return kNull;
}

std::string NameOf(const Member& member) {
  return Address{member.hostname.empty() ? member.address.host : member.hostname, member.address.port}.Text();
}

bool ReadActivity(const Fields& fields, NodeReport& report) {
  std::optional<NodeActivity> activity = NodeActivity::Decode(fields);
  if (!activity) return false;
  report.requests_per_s = activity->requests_per_s;
  report.activity = std::make_shared<const NodeActivity>(std::move(*activity));
  return true;
}

void CompareClock(int64_t unix_us, NodeReport& report) {
  if (report.activity != nullptr) report.clock_lead_s = report.activity->unix_s - unix_us / 1'000'000;
}

Survey ListMembers(const Address& first, std::string_view info_text, std::string_view cluster_nodes) {
  const Fields info = Fields::OfInfo(info_text);
  Survey survey;
  if (info.Number("cluster_enabled") == 1) {
    survey.kind = Survey::Kind::kCluster;
    ListCluster(first, cluster_nodes, survey);
  } else if (info.Has("failover_group")) {
    survey.kind = Survey::Kind::kGroup;
    ListGroup(info, survey);
  } else {
    ListServer(first, info, survey);
  }
  return survey;
}

std::vector<std::vector<std::string>> ReportCommands(const Survey& survey, const Member& member) {
  if (survey.kind != Survey::Kind::kCluster || member.role != Member::Role::kPrimary) return {{"INFO"}};
  return {{"INFO"}, {"CLUSTER", "INFO"}, {"CLUSTER", "NODES"}, {"CLUSTER", "GETSLOTMIGRATIONS"}};
}

NodeReport ParseReport(std::span<const Reply> replies) {
  if (replies[0].IsError())
    return {.failure = replies[0].text, .refused = true, .client_errors = RefusalOfAllClients(replies[0])};
  NodeReport report = ReportIn(Fields::OfInfo(replies[0].text));
  if (replies.size() < 4) return report;
  const Fields cluster = Fields::OfInfo(replies[1].text);
  report.cluster_is_down = cluster.Text("cluster_state") == "fail";
  if (replies[1].IsError()) report.unknown.emplace_back("cluster_state");
  report.voters = cluster.Number("cluster_voters_count");
  report.reachable_voters = cluster.Number("cluster_voters_reachable");
  AddOpenSlots(replies[2].text, report);
  AddMigrations(replies[3], report);
  return report;
}

std::optional<std::string> MigrationFailure(const Reply& listed, int first_slot) {
  for (const Reply& job : listed.elements) {
    const std::vector<SlotRange> slots = ParseRanges(ValueIn(job, "slot_ranges").text);
    if (slots.empty() || slots.front().first != first_slot) continue;
    const std::string& state = ValueIn(job, "state").text;
    if (state == "success") return "";
    if (state != "failed" && state != "cancelled") return std::nullopt;
    return "the migration has failed: " + ValueIn(job, "message").text;
  }
  return "the source no longer lists the migration";
}

std::string RefusalOfAllClients(const Reply& reply) {
  if (!reply.IsError()) return {};
  if (IsErrorOf(reply.text, ErrorKind::kBusy))
    return "runs a script that does not end, and replies BUSY. SCRIPT KILL or FUNCTION KILL ends it unless it has "
           "written";
  return IsErrorOf(reply.text, ErrorKind::kTooManyClients) ? kAtClientLimit : "";
}

bool RefusesClients(std::string_view info_text) {
  const NodeReport report = ReportIn(Fields::OfInfo(info_text));
  return report.refuses_writes || !report.client_errors.empty();
}

std::optional<Plan> ParsePlan(const Reply& reply) {
  Plan plan = {ValueIn(reply, "state").text, ValueIn(reply, "detail").text, ValueIn(reply, "shards").integer,
               ValueIn(reply, "replicas-per-shard").integer};
  if (plan.state.empty() || plan.state == "off") return std::nullopt;
  for (const Reply& node : ValueIn(reply, "nodes").elements)
    plan.roles[ValueIn(node, "id").text] = ValueIn(node, "role").text;
  return plan;
}

}  // namespace tessera::status
