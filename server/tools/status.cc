#include "server/tools/status.h"
#include "server/base/clock.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <future>

#include "protocol/error_kind.h"
#include "server/base/thread.h"
#include "server/status/overview.h"
#include "server/tools/cli/shared_options.h"
#include "server/tools/deployment/endpoint.h"
#include "server/tools/deployment/proxy_port.h"
#include "server/tools/local/commands.h"
#include "server/tools/local/local_node.h"
#include "server/tools/local/own_login.h"
#include "server/tools/progress.h"

namespace tessera::tools {
namespace {

status::NodeReport RequestReport(Connection& connection, const std::vector<std::vector<std::string>>& commands) {
  std::vector<Reply> replies;
  for (const std::vector<std::string>& command : commands)
    replies.push_back(connection.Call(std::vector<std::string_view>(command.begin(), command.end())));
  if (IsConnectionFailure(replies[0]))
    return {.failure = Connection::Reason(replies[0]), .is_silent = connection.timed_out()};
  // Redis has another command for this.
  if (commands.back().back() == "GETSLOTMIGRATIONS" &&
      IsErrorOf(replies.back().text, ErrorKind::kUnknownCommand, ErrorKind::kUnknownSubcommand))
    replies.back() = connection.Call({"CLUSTER", "MIGRATION", "STATUS", "ALL"});
  status::NodeReport report = status::ParseReport(replies);
  if (!report.version.starts_with("Tessera") || report.is_proxy_port) return report;
  // A user that may not run the first command gets the report without names.
  Reply activity = connection.Call({"LATENCY", "REPORT"});
  if (activity.IsError()) activity = connection.Call({"INFO", "activity"});
  status::ReadActivity(status::Fields::OfInfo(activity.text), report);
  status::CompareClock(UnixUs(), report);
  return report;
}

Json JsonOf(const status::TieringReport& tiering) {
  return Json::Object({{"status", status::TieringReport::kStateNames[static_cast<size_t>(tiering.state)]},
                       {"values", tiering.values},
                       {"value_bytes", tiering.bytes},
                       {"capacity_bytes", tiering.capacity},
                       {"damaged_records", tiering.damaged_records}});
}

Json JsonOf(const status::Member& member) {
  constexpr std::string_view kRoles[] = {"primary", "replica", "witness", "joining"},
                             kHealths[] = {"up", "suspected", "failed"};
  const auto text_or_null = [](const std::string& text) { return text.empty() ? Json() : Json(text); };
  const status::NodeReport& report = member.report;
  Json slots = Json::Array();
  for (const status::SlotRange& range : member.slots)
    slots.Append(Json::Object({{"first", range.first}, {"last", range.last}}));
  return Json::Object({{"address", member.address.Text()},
                       {"id", text_or_null(member.id)},
                       {"role", kRoles[static_cast<size_t>(member.role)]},
                       {"health", kHealths[static_cast<size_t>(member.health)]},
                       {"primary_id", text_or_null(member.primary_id)},
                       {"slots", slots},
                       {"error", text_or_null(report.failure)},
                       {"version", text_or_null(report.version)},
                       {"zone", text_or_null(report.zone)},
                       {"host", text_or_null(report.host)},
                       {"keys", report.keys},
                       {"used_memory", report.memory},
                       {"maxmemory", report.memory_limit},
                       {"tiering", report.tiering ? JsonOf(*report.tiering) : Json()},
                       {"clients", report.clients},
                       {"requests_per_second", report.requests_per_s},
                       {"replication_offset", report.offset}});
}

Json JsonOf(const status::Outlook& outlook) {
  Json losses = Json::Array(), remedies = Json::Array();
  for (const status::Loss& loss : outlook.losses) {
    Json shards = Json::Array(), refusing = Json::Array();
    for (const size_t number : loss.shards) shards.Append(number);
    for (const size_t number : loss.refusing_shards) refusing.Append(number);
    losses.Append(Json::Object(
        {{"name", loss.place}, {"majority", loss.takes_majority}, {"shards", shards}, {"refusing_shards", refusing}}));
  }
  for (const std::string& remedy : outlook.remedies) remedies.Append(remedy);
  return Json::Object({{"kind", outlook.kind},
                       {"survives", outlook.survives},
                       {"text", outlook.summary},
                       {"losses", losses},
                       {"remedies", remedies}});
}

void SetStatusFields(const status::Survey& survey, const status::Overview& overview, Report& report) {
  constexpr std::string_view kKinds[] = {"server", "group", "cluster"},
                             kSeverities[] = {"healthy", "warning", "problem"};
  report.Set("kind", kKinds[static_cast<size_t>(survey.kind)]);
  report.Set("state", kSeverities[static_cast<size_t>(overview.severity)]);
  for (const char* list : {"nodes", "notices", "findings", "survival", "migrations"}) report.Set(list, Json::Array());
  for (const status::Member& member : survey.members) report.Append("nodes", JsonOf(member));
  for (const status::Notice& notice : overview.notices)
    report.Append("notices", Json::Object({{"severity", kSeverities[static_cast<size_t>(notice.severity)]},
                                           {"text", notice.text}}));
  for (const status::Finding& finding : overview.findings)
    report.Append("findings", Json::Object({{"kind", finding.kind},
                                            {"text", finding.text},
                                            {"remedy", finding.remedy},
                                            {"severity", finding.is_problem ? "problem" : "warning"}}));
  for (const status::Outlook& outlook : overview.outlooks) report.Append("survival", JsonOf(outlook));
  for (const status::Move& move : overview.moves) report.Append("migrations", move.text);
  if (const std::optional<status::Plan>& plan = survey.plan)
    report.Set("plan", Json::Object({{"state", plan->state},
                                     {"detail", plan->detail},
                                     {"shards", plan->shards},
                                     {"replicas_per_shard", plan->replicas_per_shard}}));
}

void AddFindingsBehindProxyPort(Connector& connector, const Address& proxy_port, status::Overview& overview) {
  if (LookBehindProxyPort(connector, {.addresses = {proxy_port}}))
    return Progress().Note("Findings are left out, because they need a data port");
  Connection node(connector, connector.data_port.value_or(proxy_port));
  status::Survey survey;
  if (TakeSurvey(connector, node, survey).IsError()) return;
  const status::Overview behind = status::Assess(survey);
  for (const status::Notice& notice : behind.notices)
    if (notice.severity == status::Severity::kProblem) overview.notices.push_back(notice);
  overview.findings = behind.findings;
  overview.advice = behind.advice;
  overview.Conclude();
}

Exit ShowStatus(Connector& connector, const Address& address, Report& report) {
  Connection first(connector, address);
  status::Survey survey;
  if (const Reply reply = TakeSurvey(connector, first, survey); reply.IsError())
    return {status::RefusalOfAllClients(reply).empty() ? kExitUnreachable : kExitFailed, first.Describe(reply)};
  status::Overview overview = status::Assess(survey);
  if (survey.members.size() == 1 && survey.members[0].report.is_proxy_port && !connector.data_port) {
    LookBehindSharedPort(connector, {.addresses = {address}});
    if (connector.data_port) return ShowStatus(connector, *connector.data_port, report);
    AddFindingsBehindProxyPort(connector, address, overview);
  }
  report.Text(status::RenderText(overview));
  SetStatusFields(survey, overview, report);
  return {overview.severity == status::Severity::kProblem ? kExitFailed : 0, {}};
}

// Returns whether the node serves.
bool ShowLocalNode(const LocalNode& node, Report& report) {
  const bool is_running = node.Pid() != 0;
  const Reply pong = is_running ? node.Call({"PING"}) : Reply();
  std::string state = "stopped";
  if (pong.IsError()) {
    state = "running, but replies: " + Connection::Reason(pong);
  } else if (is_running) {
    state = node.IsInGroup() ? "running, role:" + node.Info().Text("role")
                             : "running, cluster_state:" + node.ClusterInfo().Text("cluster_state");
  }
  report.Line(fmt::format("node {}: {}", node.port(), state));
  report.Append("local_nodes", Json::Object({{"port", node.port()}, {"running", is_running}}));
  return is_running && !pong.IsError();
}

Exit ShowLocalStatus(const Arguments& arguments, Report& report) {
  const std::string directory = DataDirectoryOf(arguments.local);
  const std::vector<LocalNode> nodes = LocalNodesIn(directory);
  std::vector<LocalNode> serving;
  for (const LocalNode& node : nodes)
    if (ShowLocalNode(node, report)) serving.push_back(node);
  if (serving.empty()) {
    report.Line("no cluster is running from " + directory);
    return {kExitUnreachable, {}};
  }
  const LocalNode& first = serving.front();
  Connector connector = {arguments.node.connection};
  TakeLoginFromServerVariables(connector.options);
  const Exit overview = ShowStatus(connector, first.address(), report);
  if (!first.IsInGroup()) report.Text(first.Call({"CLUSTER", "NODES"}).text);
  const bool is_ok =
      first.IsInGroup() ? SettledPrimaryOf(nodes) != nullptr : first.ClusterInfo().Text("cluster_state") == "ok";
  return {is_ok && serving.size() == nodes.size() ? 0 : kExitFailed, overview.error};
}

OptionList StatusOptions(Arguments& arguments) {
  arguments.node.connection.timeout_s = kStatusTimeoutS;
  return Joined({{DataOption(arguments.local), JsonOption(arguments)}, NodeOptions(arguments)});
}

Exit RunStatus(Arguments& arguments, Report& report) {
  if (Error error = TakeNodeOperand(arguments, OtherOperands::kNone)) return UsageError(error);
  if (arguments.name.empty()) arguments.name.port = SupervisedPort(arguments.local);
  if (arguments.name.empty()) return ShowLocalStatus(arguments, report);
  Connector connector;
  if (Exit exit = PrepareNode(arguments, connector); exit.code != 0) return exit;
  Address address;
  if (Error error = Endpoint(connector, arguments.node.location).FindAnyNode(address)) return {kExitUnreachable, error};
  return ShowStatus(connector, address, report);
}

}  // namespace

Reply TakeSurvey(const Connector& connector, Connection& first, status::Survey& survey) {
  const Reply info = ReadInfo(first);
  const bool in_cluster = status::Fields::OfInfo(info.text).Number("cluster_enabled") == 1;
  const Reply nodes = in_cluster ? first.Call({"CLUSTER", "NODES"}) : Reply();
  if (info.IsError() || nodes.IsError()) return info.IsError() ? info : nodes;
  survey = status::ListMembers(first.address(), info.text, nodes.text);
  if (in_cluster) survey.plan = status::ParsePlan(first.Call({"CLUSTER", "PLAN"}));

  const auto query = [&](status::Member* member) {
    const auto commands = status::ReportCommands(survey, *member);
    std::optional<Connection> other;
    member->report = RequestReport(member->is_first ? first : other.emplace(connector, member->address), commands);
    if (!other || survey.kind == status::Survey::Kind::kServer || !member->report.failure.empty()) return;
    ConfirmMember(*other, in_cluster, {member->id});
    if (other->failed()) member->report = {.failure = Connection::Reason(other->Read())};
  };
  std::vector<status::Member*> members;
  for (status::Member& member : survey.members)
    if (member.is_queried) members.push_back(&member);
  std::atomic<size_t> next = 0;
  const auto query_members = [&] {
    for (size_t i = next++; i < members.size(); i = next++) query(members[i]);
  };
  std::vector<std::future<void>> workers(std::min(members.size(), status::Survey::kParallelQueriesMax));
  for (std::future<void>& worker : workers) worker = SpawnTask(query_members);
  for (std::future<void>& worker : workers) worker.get();
  return {};
}

Exit FindDataPort(Arguments& arguments, Connector& connector, Address& address) {
  if (Error error = TakeNodeOperand(arguments, OtherOperands::kNone)) return UsageError(error);
  if (Exit exit = PrepareNode(arguments, connector); exit.code != 0) return exit;
  Error error = LookBehindProxyPort(connector, arguments.node.location);
  if (!error) error = Endpoint(connector, arguments.node.location).FindAnyNode(address);
  return {error ? kExitUnreachable : 0, error};
}

const CommandDefinition kStatusCommand = {.name = "status",
                                          .heading = kInspectionHeading,
                                          .operands = "[URL]",
                                          .summary = "Show the shards, nodes, migrations and warnings",
                                          .examples =
                                              "tessera-cluster status\n"
                                              "tessera-cluster status -h db -p 6379\n"
                                              "tessera-cluster status rediss://db:6379 --json | jq .notices\n",
                                          .options = StatusOptions,
                                          .run = RunStatus};

}  // namespace tessera::tools
