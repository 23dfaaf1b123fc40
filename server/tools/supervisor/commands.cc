#include "server/tools/supervisor/commands.h"

#include <fmt/format.h>

#include <cstdlib>

#include "server/tools/cli/help.h"
#include "server/tools/local/commands.h"
#include "server/tools/supervisor/supervisor.h"

namespace tessera::tools {
namespace {

OptionList SupervisorOptions(Arguments& arguments) {
  OptionDefinition data = DataOption(arguments.local);
  data.help = fmt::format("The nodes' data (default {}, or /data in the image)", supervisor::DefaultDirectory());
  return {NumberOption("--shards", arguments.run.shards, 1, cluster::shape::kShardsMax,
                       "The number of shards (default TESSERA_SHARDS, those of the data, or by cores and memory)"),
          NumberOption("--replicas", arguments.local.replicas, 0, cluster::shape::kReplicasMax,
                       "Replicas for each primary (default TESSERA_REPLICAS, or 0)"),
          NumberOption("--port", arguments.local.port, 0, UINT16_MAX,
                       "The port on which the cluster looks like one server (default 6379); 0 with --tls-port"),
          NumberOption("--node-port", arguments.run.first_node_port, 1, UINT16_MAX,
                       "The first node's own port (default 7001). Each node also uses its port + 10000"),
          TextOption("--announce", "HOST", arguments.run.announced_host,
                     "The address in redirections of cluster clients (default TESSERA_ANNOUNCE, or 127.0.0.1)"),
          data};
}

// The service containers of some CI systems take variables, but no command.
Error ReadSupervisorVariables(Arguments& arguments) {
  const struct {
    const char *variable, *option;
    bool is_given;
  } defaults[] = {{"TESSERA_SHARDS", "--shards", arguments.run.shards != 0},
                  {"TESSERA_REPLICAS", "--replicas", arguments.local.replicas >= 0},
                  {"TESSERA_ANNOUNCE", "--announce", !arguments.run.announced_host.empty()}};
  const OptionList options = SupervisorOptions(arguments);
  for (const auto& [variable, option, is_given] : defaults) {
    const char* value = std::getenv(variable);
    if (is_given || value == nullptr || *value == '\0') continue;
    if (const Error error = FindOption(options, option)->set(value))
      return fmt::format("{}: {}", variable, error.text());
  }
  return {};
}

Exit RunSupervisor(Arguments& arguments, Report& /*report*/) {
  if (Error error = ReadSupervisorVariables(arguments)) return UsageError(error);
  supervisor::Setup setup;
  if (Error error = setup.Read(arguments)) return UsageError(error);
  return supervisor::Supervise(setup);
}

}  // namespace

const CommandDefinition kRunCommand = {.name = "run",
                                       .heading = "Nodes on this machine",
                                       .operands = "[CONFIG-FILE] [SERVER-OPTION...]",
                                       .summary = "Run a whole cluster in the foreground, behind one port",
                                       .examples =
                                           "tessera-cluster run\n"
                                           "tessera-cluster run --shards 3 --replicas 1 --data ./cluster\n"
                                           "tessera-cluster run -- --maxmemory 8gb --maxmemory-policy allkeys-lru\n",
                                       .options = SupervisorOptions,
                                       .run = RunSupervisor,
                                       .passes_options_on = true};

}  // namespace tessera::tools
