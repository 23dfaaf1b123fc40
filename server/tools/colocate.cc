#include "server/tools/colocate.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "server/base/one_line.h"
#include "server/status/colocation.h"
#include "server/status/overview.h"
#include "server/status/units.h"
#include "server/tools/cli/shared_options.h"
#include "server/tools/deployment/endpoint.h"
#include "server/tools/deployment/proxy_port.h"
#include "server/tools/status.h"

namespace tessera::tools {
namespace {

constexpr std::chrono::milliseconds kMigrationPollInterval(20);

Error FindObstacleToColocation(const status::Survey& survey) {
  if (survey.kind != status::Survey::Kind::kCluster) return "name the data port of a node in a cluster";
  const status::Overview overview = status::Assess(survey);
  for (const status::Notice& notice : overview.notices)
    if (notice.severity == status::Severity::kProblem) return OneLine(notice.text);
  if (!overview.moves.empty()) return "slots are moving. Try again when that has ended";
  for (const status::Member& member : survey.members)
    if (!member.slots.empty() && !member.report.failure.empty())
      return OneLine(fmt::format("no report from {}: {}", member.address.Text(), member.report.failure));
  return {};
}

// The servers end a migration that stalls, so this needs no time limit.
Error MigrateAndWait(const Connector& connector, const status::Colocation::Migration& migration) {
  std::vector<std::string> command = {"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"};
  for (const cluster::Slot slot : migration.slots) command.insert(command.end(), 2, std::to_string(slot));
  command.insert(command.end(), {"NODE", migration.target->id});
  Connection source(connector, migration.source->address);
  Reply reply = source.Call(std::vector<std::string_view>(command.begin(), command.end()));
  if (reply.IsError()) return source.Describe(reply);
  for (;;) {
    std::this_thread::sleep_for(kMigrationPollInterval);
    reply = source.Call({"CLUSTER", "GETSLOTMIGRATIONS"});
    if (reply.IsError()) return source.Describe(reply);
    if (const auto failure = status::MigrationFailure(reply, migration.slots.front())) return OneLine(*failure);
  }
}

// Otherwise the next `status` on this node could advise the same migration again.
Error AwaitNewOwner(Connection& node, const status::Colocation::Migration& migration, int timeout_s) {
  const int slot = migration.slots.front();
  const auto has_slot = [slot](const status::SlotRange& range) { return range.first <= slot && slot <= range.last; };
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(timeout_s);
  do {
    const Reply nodes = node.Call({"CLUSTER", "NODES"});
    if (nodes.IsError()) return node.Describe(nodes);
    for (const status::ListedNode& listed : status::ParseClusterNodes(nodes.text))
      if (listed.id == migration.target->id && std::ranges::any_of(listed.slots, has_slot)) return {};
    std::this_thread::sleep_for(kMigrationPollInterval);
  } while (std::chrono::steady_clock::now() < deadline);
  return fmt::format("{} has not learnt the new owner of slot {}", node.address().Text(), slot);
}

Error Colocate(const Arguments& arguments, const Connector& connector, Report& report) {
  Address address;
  if (Error error = Endpoint(connector, arguments.node.location).FindAnyNode(address)) return error;
  if (Error error = FindPrimaries(connector, address).error) return error;
  Connection first(connector, address);
  status::Survey survey;
  if (const Reply reply = TakeSurvey(connector, first, survey); reply.IsError()) return first.Describe(reply);
  const status::Colocation plan = status::PlanColocation(survey);
  report.Set("automatic", plan.is_automatic);
  report.Set("migrations", Json::Array());
  if (plan.is_automatic) {
    report.Line("The declared shape moves slots together by itself.");
    return {};
  }
  if (Error error = FindObstacleToColocation(survey)) return error;
  for (const status::Colocation::Migration& migration : plan.migrations) {
    const std::string from = migration.source->address.Text(), to = migration.target->address.Text();
    const std::string what = fmt::format("{} from {} to {}: {}", status::Counted(migration.slots.size(), "slot"), from,
                                         to, fmt::join(migration.slots, " "));
    if (arguments.dry_run) {
      report.Would("move " + what);
      continue;
    }
    report.Line("Moving " + what);
    if (Error error = MigrateAndWait(connector, migration)) return error;
    if (Error error = AwaitNewOwner(first, migration, connector.options.timeout_s)) return error;
    Json slots = Json::Array();
    for (const cluster::Slot slot : migration.slots) slots.Append(slot);
    report.Append("migrations", Json::Object({{"from", from}, {"to", to}, {"slots", slots}}));
  }
  if (plan.groups_without_place != 0)
    return fmt::format("no shard can take {} of slots. Check maxmemory and cluster-colocate-max-imbalance",
                       status::Counted(plan.groups_without_place, "group"));
  if (plan.slots == 0) {
    report.Line("No slots need to move.");
  } else if (!arguments.dry_run) {
    report.Line(fmt::format("Moved {}.", status::Counted(plan.slots, "slot")));
  }
  return {};
}

Exit RunColocate(Arguments& arguments, Report& report) {
  if (Error error = TakeNodeOperand(arguments, OtherOperands::kNone)) return UsageError(error);
  Connector connector;
  if (Exit exit = PrepareNode(arguments, connector); exit.code != 0) return exit;
  LookBehindSharedPort(connector, arguments.node.location);
  return Colocate(arguments, connector, report);
}

}  // namespace

const CommandDefinition kColocateCommand = {
    .name = "colocate",
    .heading = kInspectionHeading,
    .operands = "[URL]",
    .summary = "Move the slots that requests on proxy-port use together onto one shard",
    .examples =
        "tessera-cluster colocate db:6379 --dry-run\n"
        "tessera-cluster colocate db:6379\n",
    .options =
        [](Arguments& arguments) {
          return Joined({{DryRunOption(arguments), JsonOption(arguments)}, NodeOptions(arguments)});
        },
    .run = RunColocate};

}  // namespace tessera::tools
