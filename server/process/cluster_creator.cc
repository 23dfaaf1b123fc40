#include "server/process/cluster_creator.h"

#include <fmt/format.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <string>
#include <thread>
#include <vector>

#include "server/base/thread.h"
#include "server/records/log.h"

namespace tessera {
namespace {

std::vector<std::string> CreatorArguments(const config::ClusterPlan& plan, const config::Config& config) {
  std::vector<std::string> arguments = {"create-cluster", "--replicas", plan.replicas};
  const int64_t port = config.tls_cluster ? config.tls_port : config.port;
  for (const std::string& node : plan.nodes)
    arguments.push_back(node.find(':') == std::string::npos ? fmt::format("{}:{}", node, port) : node);
  if (!config.tls_cluster) return arguments;
  arguments.insert(arguments.end(), {"--", "--tls"});
  const auto add = [&arguments](const char* flag, const std::string& path) {
    if (!path.empty()) arguments.insert(arguments.end(), {flag, path});
  };
  add("--cacert", config.tls_ca_cert_file);
  add("--cacertdir", config.tls_ca_cert_dir);
  if (config.tls_key_file_pass.empty()) {  // redis-cli cannot be given a passphrase
    add("--cert", config.tls_cert_file);
    add("--key", config.tls_key_file);
  }
  return arguments;
}

std::vector<std::string> CreatorVariables(const config::Config& config, bool first_start) {
  std::vector<std::string> variables;
  for (char** entry = environ; *entry != nullptr; ++entry)
    if (!std::string_view(*entry).starts_with("REDISCLI_AUTH=")) variables.emplace_back(*entry);
  if (!config.requirepass.empty()) variables.push_back("REDISCLI_AUTH=" + config.requirepass);
  // At the first start nothing would try again, and the other nodes may take long to be scheduled.
  if (first_start && std::getenv("TESSERA_CREATE_TIMEOUT") == nullptr)
    variables.emplace_back("TESSERA_CREATE_TIMEOUT=86400");
  return variables;
}

std::vector<char*> NullTerminated(std::vector<std::string>& strings) {
  std::vector<char*> pointers;
  for (std::string& text : strings) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

// Returns 0 or an error number.
int SpawnWithoutOurFiles(std::vector<std::string> arguments, std::vector<std::string> variables, pid_t& child) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigfillset(&signals);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
  const int error = posix_spawnp(&child, arguments[0].c_str(), &actions, &attributes, NullTerminated(arguments).data(),
                                 NullTerminated(variables).data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  return error;
}

}  // namespace

void StartClusterCreator(const config::ClusterPlan& plan, const config::Config& config, bool first_start) {
  if (!config.cluster_enabled) {
    log::Warning("{} is ignored: cluster-enabled is no", plan.variable);
    return;
  }
  pid_t child = 0;
  if (const int error =
          SpawnWithoutOurFiles(CreatorArguments(plan, config), CreatorVariables(config, first_start), child)) {
    log::Warning("{} is ignored: cannot run create-cluster: {}", plan.variable, std::strerror(error));
    return;
  }
  log::Notice("{} starts create-cluster for {} nodes, with {} replicas for each primary", plan.variable,
              plan.nodes.size(), plan.replicas);
  const auto report_result = [child] {
    int status = 0;
    pid_t ended = 0;
    while ((ended = waitpid(child, &status, 0)) < 0 && errno == EINTR) {
    }
    if (ended != child) return;
    if (status == 0) {
      log::Notice("Cluster correctly created");  // test libraries wait for these words of Bitnami's image
    } else {
      log::Warning("create-cluster failed, and its output has the reason. It runs again when this node restarts");
    }
  };
  try {
    SpawnThread(report_result).detach();
  } catch (const ThreadError& error) {
    log::Warning("The result of create-cluster will not be logged: {}", error.what());
  }
}

}  // namespace tessera
