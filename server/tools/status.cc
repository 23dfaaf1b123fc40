#include "server/tools/status.h"

#include <fmt/core.h>

#include <future>

#include "server/status/overview.h"

namespace tessera::tools {
namespace {

constexpr int kExitProblem = 1, kExitUnreachable = 3;

status::NodeReport RequestReport(Connection& connection, const std::vector<std::vector<std::string>>& commands) {
  std::vector<Reply> replies;
  for (const std::vector<std::string>& command : commands)
    replies.push_back(connection.Call(std::vector<std::string_view>(command.begin(), command.end())));
  if (IsConnectionFailure(replies[0])) return {.failure = Connection::Reason(replies[0])};
  // Redis has another command for this.
  if (commands.back().back() == "GETSLOTMIGRATIONS" && replies.back().text.starts_with("ERR unknown"))
    replies.back() = connection.Call({"CLUSTER", "MIGRATION", "STATUS", "ALL"});
  return status::ParseReport(replies);
}

}  // namespace

int RunStatus(const Arguments& arguments, const Connector& connector) {
  Connection first(connector, arguments.address);
  const Reply info = first.Call({"INFO"});
  const bool in_cluster = status::Fields::OfInfo(info.text).Number("cluster_enabled") == 1;
  const Reply nodes = in_cluster ? first.Call({"CLUSTER", "NODES"}) : Reply();
  if (info.IsError() || nodes.IsError()) {
    fmt::print(stderr, "tessera-cluster status: {}\n", first.Describe(info.IsError() ? info : nodes));
    return kExitUnreachable;
  }
  status::Survey survey = status::ListMembers(arguments.address, info.text, nodes.text);
  if (in_cluster) survey.plan = status::ParsePlan(first.Call({"CLUSTER", "PLAN"}));

  const auto query = [&](status::Member* member) {
    const auto commands = status::ReportCommands(survey, *member);
    std::optional<Connection> other;
    member->report = RequestReport(member->is_first ? first : other.emplace(connector, member->address), commands);
  };
  std::vector<std::future<void>> requests;
  for (status::Member& member : survey.members)
    if (member.is_queried) requests.push_back(std::async(std::launch::async, query, &member));
  for (std::future<void>& request : requests) request.get();

  const status::Overview overview = status::Assess(survey);
  fmt::print("{}", status::RenderText(overview));
  return overview.severity == status::Severity::kProblem ? kExitProblem : 0;
}

}  // namespace tessera::tools
