#include "server/tools/status.h"

#include <fmt/format.h>

#include <future>

#include "protocol/error_kind.h"
#include "server/base/thread.h"
#include "server/status/overview.h"
#include "server/tools/deployment/primaries.h"

namespace tessera::tools {
namespace {

constexpr int kExitProblem = 1, kExitUnreachable = 3;

status::NodeReport RequestReport(Connection& connection, const std::vector<std::vector<std::string>>& commands) {
  std::vector<Reply> replies;
  for (const std::vector<std::string>& command : commands)
    replies.push_back(connection.Call(std::vector<std::string_view>(command.begin(), command.end())));
  if (IsConnectionFailure(replies[0])) return {.failure = Connection::Reason(replies[0])};
  // Redis has another command for this.
  if (commands.back().back() == "GETSLOTMIGRATIONS" &&
      IsErrorOf(replies.back().text, ErrorKind::kUnknownCommand, ErrorKind::kUnknownSubcommand))
    replies.back() = connection.Call({"CLUSTER", "MIGRATION", "STATUS", "ALL"});
  return status::ParseReport(replies);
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
  };
  std::vector<std::future<void>> requests;
  for (status::Member& member : survey.members)
    if (member.is_queried) requests.push_back(SpawnTask([&query, &member] { query(&member); }));
  for (std::future<void>& request : requests) request.get();
  return {};
}

int RunStatus(const Arguments& arguments, const Connector& connector) {
  Connection first(connector, arguments.address);
  status::Survey survey;
  if (const Reply reply = TakeSurvey(connector, first, survey); reply.IsError()) {
    fmt::print(stderr, "tessera-cluster status: {}\n", first.Describe(reply));
    return status::IsClientLimit(reply) ? kExitProblem : kExitUnreachable;
  }
  const status::Overview overview = status::Assess(survey);
  fmt::print("{}", status::RenderText(overview));
  return overview.severity == status::Severity::kProblem ? kExitProblem : 0;
}

}  // namespace tessera::tools
