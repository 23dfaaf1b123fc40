// What the nodes of a cluster, a failover group or a single server report about themselves. The status page and
// `tessera-cluster status` collect it in the same two steps: one node lists the members, then each is asked for its
// report.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/write_minimum.h"
#include "protocol/resp_reply.h"
#include "server/memory/tiering/capacity.h"
#include "server/status/activity.h"
#include "server/status/replies.h"

namespace tessera::status {

// An atomic migration in progress.
struct ReportedMigration {
  std::string source_id, target_id;
  std::vector<SlotRange> slots;
};

// The values that a node keeps on its disk (tiering-dir).
struct TieringReport {
  enum class State : uint8_t { kOk, kFull, kFailing, kHanging };
  static constexpr std::string_view kStateNames[] = {"ok", "full", "failing", "hanging"};

  bool disk_fails() const { return state == State::kFailing || state == State::kHanging; }
  // Whether the disk takes values, and they fill less than this share of its capacity.
  bool HasSpace(int percent) const { return state == State::kOk && bytes < capacity / 100 * percent; }

  State state = State::kOk;
  int64_t values = 0, bytes = 0, capacity = 0, damaged_records = 0;
};

// The lists of voters (cluster/base/voters.h), as one node knows them.
struct VotingReport {
  struct List {
    int64_t size = 0;  // 0 if the voters are the primaries with slots
    bool has_this_node = false;
  };

  std::string option = {};  // cluster-voters
  int64_t version = 0;
  std::vector<List> lists = {};  // one, or two during a change
};

// The rules by which a node acts when others fail. Other servers report only a part of them.
struct FailoverRules {
  std::optional<bool> would_stand = {};  // for election, by the verdict of the replica's core
  bool sync_eligible = true;
  cluster::WriteMinimum minimum = {};  // as a primary
  bool minimum_may_be_higher = false;
};

// A node's report about itself.
struct NodeReport {
  std::string failure = {};  // why there is none
  bool refused = false;      // the node is up, but does not allow the request
  bool is_silent = false;    // it has accepted the connection, but sent no reply

  std::string version = {}, zone = {}, host = {};
  bool loading = false, disk_fails = false, evicts = false;
  std::string disk_problem;
  int64_t disk_wait_ms = 0;
  bool is_replica = false, link_is_up = false, is_outside_in_sync_set = false;
  bool refuses_writes = false;  // a primary without its lease or without enough in-sync replicas
  bool cluster_is_down = false;
  std::string client_errors = {};  // why clients get errors if the node is a primary, such as "is out of memory"
  std::string cut_off = {};        // why its proxy-port is not ready
  bool is_proxy_port = false;      // the report covers a whole cluster
  int64_t unreachable_shards = 0, refusing_shards = 0;
  bool lists_replicas = true;
  std::vector<std::string> unknown = {};     // what the node does not report, although its health depends on it
  int64_t voters = 0, reachable_voters = 0;  // 0 if the voters are the primaries with slots
  bool has_shape = false;
  std::optional<VotingReport> voting = {};  // nothing for other servers
  FailoverRules rules = {};
  std::vector<std::string> config_warnings = {};
  // How many nodes differ from this one.
  int64_t other_users = 0, other_functions = 0, other_options = 0;
  std::vector<std::string> uniform_options = {};  // "name=value"
  std::optional<int64_t> offset = {}, memory = {}, keys = {}, requests_per_s = {}, clients = {};
  int64_t memory_limit = 0;
  int64_t script_memory = 0, client_memory = 0;
  int64_t resident_memory = 0, available_memory = 0;  // the latter of its container or host
  int64_t connections = 0, connection_limit = 0;
  int64_t saved_memory = 0;  // by value-compression
  std::optional<TieringReport> tiering = {};
  DatasetFill fill = {};
  // The other node by slot.
  std::map<int, std::string> migrating = {}, importing = {};
  std::vector<ReportedMigration> migrations = {};
  std::string slots_used_together = {};               // the INFO field; colocation.cc reads it
  std::shared_ptr<const NodeActivity> activity = {};  // null for other servers
  std::optional<int64_t> clock_lead_s = {};           // over the clock that has taken the survey
};

struct Member {
  enum class Role : uint8_t { kPrimary, kReplica, kWitness, kJoining };
  enum class Health : uint8_t { kUp, kSuspected, kFailed };

  std::string id;
  Address address;
  std::string hostname = {};
  Role role = Role::kPrimary;
  Health health = Health::kUp;
  bool is_first = false;  // the node that has listed the members; the INFO of a group does not say which that is
  bool is_electable = true;
  std::string primary_id = {};
  std::vector<SlotRange> slots = {};
  // Outside a cluster or a group, a replica chooses the address that its primary lists. It must not get the password,
  // so it is not asked, and its report is what the primary knows.
  bool is_queried = true;
  NodeReport report = {};
};

// See CLUSTER PLAN.
struct Plan {
  std::string state, detail;
  int64_t shards = 0, replicas_per_shard = 0;
  std::map<std::string, std::string> roles = {};  // by node ID
};

struct Survey {
  // How many members are queried at once. Each request takes a socket, and a silent member a whole timeout.
  static constexpr size_t kParallelQueriesMax = 256;

  enum class Kind : uint8_t { kServer, kGroup, kCluster };

  Kind kind = Kind::kServer;
  std::string group_name = {};
  std::vector<Member> members = {};
  std::optional<Plan> plan = {};
};

std::string NameOf(const Member& member);
inline bool HasReport(const Member& member) { return member.report.failure.empty(); }
inline bool IsUnreachable(const Member& member) { return !HasReport(member) && !member.report.refused; }
// One request that fails does not prove that a node is down, if the other nodes still reach it.
inline bool IsDown(const Member& member) {
  return member.health == Member::Health::kFailed ||
         (member.health == Member::Health::kSuspected && IsUnreachable(member));
}

// A value of a map, which RESP2 sends as an array.
const protocol::Reply& ValueIn(const protocol::Reply& map, std::string_view name);

// From the first node's INFO and, in a cluster, its CLUSTER NODES.
Survey ListMembers(const Address& first, std::string_view info_text, std::string_view cluster_nodes);

// The commands whose replies make a member's report. INFO is the first.
std::vector<std::vector<std::string>> ReportCommands(const Survey& survey, const Member& member);
NodeReport ParseReport(std::span<const protocol::Reply> replies);
// Takes the activity from a reply to INFO or LATENCY REPORT. Returns whether the reply has one.
bool ReadActivity(const Fields& fields, NodeReport& report);
// Call it as soon as the activity has arrived.
void CompareClock(int64_t unix_us, NodeReport& report);
// How the latest migration that begins with this slot has ended, from the reply to CLUSTER GETSLOTMIGRATIONS. It is
// empty after a success, and nothing while the migration runs.
std::optional<std::string> MigrationFailure(const protocol::Reply& listed, int first_slot);
// If this reply to INFO shows that the node refuses all clients: why, as in NodeReport::client_errors.
std::string RefusalOfAllClients(const protocol::Reply& reply);
// Whether the INFO of a primary shows that its clients get errors.
bool RefusesClients(std::string_view info_text);
// Nothing if the reply is an error, or no shape is declared.
std::optional<Plan> ParsePlan(const protocol::Reply& reply);

}  // namespace tessera::status
