#include "server/tools/local/commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "server/tools/cli/shared_options.h"
#include "server/tools/local/local_node.h"
#include "server/tools/local/up.h"
#include "server/tools/progress.h"

namespace tessera::tools {
namespace {

constexpr const char* kLocalHeading = "Nodes on this machine";

Exit RunUp(Arguments& arguments, Report& report) {
  if (Error error = CompleteLayout(arguments.local)) return UsageError(error);
  return StartLocalNodes(arguments.local, report);
}

Exit RunDown(Arguments& arguments, Report& report) {
  constexpr int kStopTimeoutS = 60;
  const std::string directory = DataDirectoryOf(arguments.local);
  std::vector<LocalNode> running;
  report.Set("stopped", Json::Array());
  for (const LocalNode& node : LocalNodesIn(directory)) {
    const pid_t pid = node.Pid();
    if (pid == 0) continue;
    if (arguments.dry_run) {
      report.Would(fmt::format("stop node {}", node.port()));
      continue;
    }
    report.Line(fmt::format("stopping node {}", node.port()));
    kill(pid, SIGTERM);
    running.push_back(node);
  }
  for (const LocalNode& node : running) {
    if (Error error =
            WaitUntil(fmt::format("node {} has stopped", node.port()), kStopTimeoutS, [&] { return node.Pid() == 0; }))
      return error;
    report.Append("stopped", node.port());
  }
  if (running.empty() && !arguments.dry_run) report.Line("no node is running from " + directory);
  return {};
}

Exit RunWipe(Arguments& arguments, Report& report) {
  const std::string directory = DataDirectoryOf(arguments.local);
  for (const LocalNode& node : LocalNodesIn(directory))
    if (node.Pid() == 0 && node.IsInUse())
      return Error(fmt::format("a server that this command cannot stop is using {}. Stop it first", node.directory()));
  if (Exit exit = RunDown(arguments, report); exit.code != 0) return exit;
  report.Set("deleted", Json::Array());
  if (arguments.dry_run) {
    for (const LocalNode& node : LocalNodesIn(directory)) report.Would("delete " + node.directory());
    return {};
  }
  for (const LocalNode& node : LocalNodesIn(directory)) {
    std::error_code failure;
    std::filesystem::remove_all(node.directory(), failure);
    if (failure) return Error(fmt::format("cannot delete {}: {}", node.directory(), failure.message()));
    report.Line("deleted " + node.directory());
    report.Append("deleted", node.directory());
  }
  rmdir(directory.c_str());  // only if it is empty
  return {};
}

OptionList LocalOptions(LocalArguments& local) {
  return {FlagOption("--group", local.is_group, "Start a failover group named mymaster instead of a cluster"),
          NumberOption("--port", local.port, 1, UINT16_MAX,
                       "The first node's port (default 6381). Each node also uses its port + 10000"),
          NumberOption("--nodes", local.nodes, 1, kBusPortOffset, "The number of nodes (default 6, or 3 in a group)"),
          NumberOption("--replicas", local.replicas, 0, kBusPortOffset,
                       "Replicas for each primary of a cluster (default 1)"),
          NumberOption("--proxy-port", local.proxy_port, 0, UINT16_MAX,
                       "The first proxy-port of a cluster, or 0 for none (default 7381, or none with --port)"),
          NumberOption("--sentinel-port", local.sentinel_port, 1, UINT16_MAX,
                       "The first sentinel-port of a group (default 26379)"),
          NumberOption("--primary-port", local.primary_port, 1, UINT16_MAX,
                       "The first primary-port of a group (default 7381)"),
          DataOption(local),
          ServerOption(local)};
}

}  // namespace

OptionDefinition DataOption(LocalArguments& local) {
  // An unset variable must not make `wipe` delete the default directory.
  const auto set = [&local](const std::string& value) -> Error {
    local.directory = value;
    return value.empty() ? "it needs a directory" : "";
  };
  return {"--data", "DIR", fmt::format("The nodes' data (default {})", DataDirectoryOf({})), set};
}

OptionDefinition ServerOption(LocalArguments& local) {
  return TextOption("--server", "FILE", local.server, "Run this server instead of the one beside this program");
}

const CommandDefinition kUpCommand = {
    .name = "up",
    .heading = kLocalHeading,
    .operands = "",
    .summary = "Start a cluster or a failover group in the background",
    .examples =
        "tessera-cluster up\n"
        "tessera-cluster up --group\n"
        "tessera-cluster up --nodes 3 --replicas 0 --port 7001 --data ./cluster\n",
    .options = [](Arguments& arguments) { return Joined({LocalOptions(arguments.local), {JsonOption(arguments)}}); },
    .run = RunUp};

const CommandDefinition kDownCommand = {
    .name = "down",
    .heading = kLocalHeading,
    .operands = "",
    .summary = "Stop the nodes of 'up', and keep their data",
    .examples =
        "tessera-cluster down\n"
        "tessera-cluster down --data ./cluster\n",
    .options = [](Arguments& arguments) { return OptionList{DataOption(arguments.local), JsonOption(arguments)}; },
    .run = RunDown};

const CommandDefinition kWipeCommand = {.name = "wipe",
                                        .heading = kLocalHeading,
                                        .operands = "",
                                        .summary = "Stop the nodes of 'up', and delete their data",
                                        .examples =
                                            "tessera-cluster wipe --dry-run\n"
                                            "tessera-cluster wipe --data ./cluster\n",
                                        .options =
                                            [](Arguments& arguments) {
                                              return OptionList{DataOption(arguments.local), DryRunOption(arguments),
                                                                JsonOption(arguments)};
                                            },
                                        .run = RunWipe};

}  // namespace tessera::tools
