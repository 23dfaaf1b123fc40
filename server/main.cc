// tessera-server [file.conf | -] [--option value ...]: reads the configuration, becomes a daemon if asked to, runs a
// node. Under the name tessera-cluster, the same program runs the tools.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <iostream>
#include <iterator>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/files/posix_file_system.h"
#include "server/acl/users.h"
#include "server/all_types.h"
#include "server/base/thread.h"
#include "server/base/version.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/config/config_file.h"
#include "server/config/environment.h"
#include "server/config/option.h"
#include "server/config/option_help.h"
#include "server/config/option_warnings.h"
#include "server/config/options.h"
#include "server/config/special_options.h"
#include "server/durability/data_files.h"
#include "server/durability/file_check.h"
#include "server/memory/container_memory.h"
#include "server/memory/memory_usage.h"
#include "server/net/tls_memory.h"
#include "server/node.h"
#include "server/process/cluster_creator.h"
#include "server/process/daemon.h"
#include "server/process/health_login.h"
#include "server/process/hidden_arguments.h"
#include "server/process/pid_file.h"
#include "server/process/sentinel.h"
#include "server/process/systemd.h"
#include "server/records/log.h"
#include "server/tools/main.h"

namespace {

using tessera::config::Config;

constexpr std::string_view kHelp =
    "Usage: tessera-server [/path/to/redis.conf] [options] [-]\n"
    "       tessera-server - (read the configuration from standard input)\n"
    "       tessera-server --print-option NAME [arguments] (print the value that a start would give the option)\n"
    "       tessera-server --check-rdb FILE or --check-aof MANIFEST (check whether the data can be loaded)\n"
    "       tessera-server --backup, --restore or --status [arguments] (see tessera-cluster --help)\n"
    "       tessera-server /path/to/sentinel.conf --sentinel (start Redis's redis-sentinel instead)\n"
    "       tessera-server -v or --version\n"
    "       tessera-server -h or --help\n"
    "\n"
    "Every option can be given in the configuration file, or on the command line with two dashes.\n"
    "\n"
    "Examples:\n"
    "       tessera-server (run with the default configuration)\n"
    "       echo 'maxmemory 128mb' | tessera-server -\n"
    "       tessera-server /etc/redis/6379.conf\n"
    "       tessera-server --port 7777\n"
    "       tessera-server --port 7777 --replicaof 127.0.0.1 8888\n"
    "       tessera-server /etc/redis.conf --loglevel verbose -\n";

std::string Version() {
  return fmt::format("v={} bits=64 (compatible with Redis {})", TESSERA_VERSION, tessera::kRedisVersion);
}

// Prints the reason and returns false if the configuration cannot be used.
bool Configure(tessera::config::Options& options, tessera::config::Environment& environment,
               std::span<const std::string_view> args, tessera::config::LoadHooks hooks) {
  hooks.read_stdin = [] { return std::string(std::istreambuf_iterator<char>(std::cin), {}); };
  hooks.applied = std::bind_front(&tessera::config::Environment::NoteApplied, &environment);
  auto command_line = tessera::config::ParseCommandLine(args);
  std::optional<tessera::config::LoadFault> fault;
  if (std::string error = environment.AddTo(command_line); !error.empty()) {
    fault = {.reason = std::move(error)};
  } else {
    fault = tessera::config::LoadConfig(options, command_line, hooks);
  }
  if (fault) fmt::print(stderr, "{}\n", fault->Message(fmt::format("Tessera {}", TESSERA_VERSION)));
  return !fault;
}

// The image's entrypoint and health check learn the data directory, the port and the password this way.
int PrintOption(std::string_view name, std::span<const std::string_view> args) {
  const tessera::config::Option* option = tessera::config::FindOption(name, tessera::AllOptionsWithTypes());
  if (option == nullptr) {
    fmt::print(stderr, "There is no option '{}'\n", name);
    return 1;
  }
  tessera::config::Options options(tessera::AllOptionsWithTypes());
  tessera::config::Environment environment;
  if (!Configure(options, environment, args, {.module_arguments = tessera::ModuleArgumentsOf, .only_read = true}))
    return 1;
  fmt::print("{}\n", tessera::config::OptionText(options.config(), *option));
  return 0;
}

int CheckFiles(bool is_aof, std::span<const std::string_view> paths) {
  if (paths.size() != 1) {
    fmt::print(stderr, "Usage: tessera-server --check-rdb FILE\n       tessera-server --check-aof MANIFEST|FILE\n");
    return 1;
  }
  tessera::persistence::PosixFileSystem files;
  const std::string path(paths[0]);
  const tessera::FileCheck check = is_aof ? tessera::CheckAof(files, path, tessera::AllTypes(), tessera::AllCommands())
                                          : tessera::CheckRdb(files, path, tessera::AllTypes());
  // Scripts look for the verdicts of Redis's tools.
  if (!check.error.empty()) {
    fmt::print("{}\n{}\n", is_aof ? "AOF is not valid" : "--- RDB ERROR DETECTED ---", check.error);
  } else if (is_aof) {
    fmt::print("AOF is valid\n{} keys and {} commands read\n", check.keys, check.commands);
  } else {
    fmt::print("\\o/ RDB looks OK! \\o/\n{} keys read\n", check.keys);
  }
  return check.error.empty() ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) {
  const auto tool_arguments = tessera::tools::ArgumentsIfCalled({argv, argv + argc});
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  tessera::HidePasswords({argv + 1, argv + argc});
  if (tool_arguments) return tessera::tools::Main(*tool_arguments);
  tessera::StartCountingTlsMemory();
  const std::vector<std::string_view> args(arguments.begin(), arguments.end());
  if (std::string_view(argv[0]).ends_with("check-rdb")) return CheckFiles(false, args);
  if (!args.empty() && (args[0] == "--check-rdb" || args[0] == "--check-aof"))
    return CheckFiles(args[0] == "--check-aof", std::span(args).subspan(1));
  if (args.size() == 1 && (args[0] == "-v" || args[0] == "--version")) {
    fmt::print("Tessera server {}\n", Version());
    return 0;
  }
  if (args.size() == 1 && (args[0] == "-h" || args[0] == "--help")) {
    fmt::print("{}\n{}", kHelp, tessera::config::OptionsHelp(tessera::AllOptionsWithTypes()));
    return 0;
  }
  if (args.size() >= 2 && args[0] == "--print-option") return PrintOption(args[1], std::span(args).subspan(2));
  if (std::ranges::count(args, tessera::kSentinelFlag) != 0) {
    fmt::print(stderr, "{}\n", tessera::ExecSentinel(args));
    return 1;
  }

  tessera::config::Options options(tessera::AllOptionsWithTypes());
  tessera::config::SetMemoryLimit(options.mutable_config(),
                                  tessera::UsableMemory(tessera::ReadContainerMemory(), tessera::SystemMemory()));
  const tessera::CommandTable commands = tessera::AllCommands();
  tessera::acl::Users users(commands);  // which only tell whether the rules are good
  std::vector<std::string> warnings;    // the log is not open yet
  const tessera::config::LoadHooks hooks{
      .is_command = [&](std::string_view name) { return commands.FindTop(name) != nullptr; },
      .module_arguments = tessera::ModuleArgumentsOf,
      .refuse_user =
          [&](const Config& config, const tessera::config::UserLine& line) {
            users.SetPubsubDefault(config.acl_pubsub_default);
            return users.Define(line.name, std::vector<std::string_view>(line.rules.begin(), line.rules.end()));
          },
      .warn = [&](std::string warning) { warnings.push_back(std::move(warning)); }};
  tessera::config::Environment environment;
  // Other users must not read the data. Any umask but the usual one is the operator's choice.
  if (const mode_t given = umask(environment.in_image() ? 0077 : 0027); given != 0022) umask(given);
  if (!Configure(options, environment, args, hooks)) return 1;
  const Config& config = options.config();
  if (chdir(config.dir.c_str()) != 0) {
    fmt::print(stderr, "Cannot change to the directory of option 'dir', {}: {}\n", config.dir, std::strerror(errno));
    return 1;
  }
  if (!tessera::config::CheckDataDirectory(config, environment.in_image())) return 1;
  if (std::string error = tessera::log::Open(config.logfile, static_cast<tessera::log::Level>(config.loglevel));
      !error.empty()) {
    fmt::print(stderr, "Cannot open the log file: {}\n", error);
    return 1;
  }
  tessera::log::SetFormat(config.log_format, config.log_timestamp_format);
  if (config.syslog_enabled) tessera::log::AlsoToSystem(config.syslog_ident, config.syslog_facility);
  const bool under_systemd = tessera::IsUnderSystemd(config);
  std::optional<tessera::Daemon> daemon;
  const bool keeps_container_alive = config.daemonize && tessera::IsMainProcessOfContainer();
  if (config.daemonize && !under_systemd && !keeps_container_alive) daemon.emplace(config.logfile);
  tessera::log::Notice("Tessera is starting: {}, pid {}, {}", Version(), getpid(),
                       options.config_file().empty() ? "no configuration file: defaults and command line"
                                                     : "configuration " + options.config_file());
  for (const std::string& line : environment.Notices(config)) tessera::log::Notice("{}", line);
  if (keeps_container_alive)
    tessera::log::Warning("daemonize yes is ignored: the server stays in the foreground, or its container would end");
  if (config.supervised == tessera::config::Supervised::kSystemd && !under_systemd)
    tessera::log::Warning("supervised is systemd, but systemd cannot be notified: NOTIFY_SOCKET is not set");
  if (config.supervised == tessera::config::Supervised::kUpstart)
    tessera::log::Warning("supervised upstart has no effect: only systemd is supported");
  if (const auto inert = options.InertInUse(); !inert.empty())
    tessera::log::Warning("Accepted, but without effect in this version: {}", fmt::join(inert, ", "));
  for (const std::string& path : options.built_in_modules())
    tessera::log::Notice("loadmodule {}: this module is built in, so the file is not read", path);
  if (!options.invalid().empty())
    tessera::log::Warning("Ignored, because the value is invalid: {}", fmt::join(options.invalid(), ", "));
  for (const auto& warning : tessera::config::OptionWarnings(config)) warnings.push_back(warning.text);
  for (const std::string& warning : warnings) tessera::log::Warning("Configuration: {}", warning);

  tessera::persistence::PosixFileSystem volume;
  tessera::DataFiles files(volume);
  if (const tessera::Error error = files.Prepare(options.mutable_config())) {
    tessera::log::Warning("{}. Exiting.", error.text());
    return 1;
  }
  tessera::TakeSharedAppendOnly(files, options);
  const bool first_start = access(config.cluster_config_file.c_str(), F_OK) != 0;

  std::string pidfile = config.pidfile;
  if (pidfile.empty() && config.daemonize && !keeps_container_alive) pidfile = "/var/run/redis.pid";
  // CONFIG SET dir must not change what is removed in the end.
  if (!pidfile.empty()) pidfile = std::filesystem::absolute(pidfile).string();
  const auto check = [&](bool open) {
    for (const std::string& line : environment.Warnings(config, open)) tessera::log::Warning("{}", line);
    return environment.Refusal(config, open);
  };
  // Not before the port is ours: the file may belong to the server that has it.
  const auto listening = [&] {
    if (!pidfile.empty()) tessera::pid_file::Write(pidfile);
    if (environment.in_image()) options.mutable_config().health_password = tessera::CreateHealthLogin(config);
    if (daemon) daemon->Started();
  };
  const auto loaded = [&] {
    if (const auto& plan = environment.cluster_plan()) tessera::StartClusterCreator(*plan, config, first_start);
  };
  std::optional<tessera::Node> node;
  int exit_code = 1;
  try {
    exit_code = node.emplace(options, files).Run({check, listening, loaded}, environment.PasswordFiles());
  } catch (const tessera::ThreadError& error) {
    tessera::log::Warning("The server {}. Exiting.", error.what());
  }
  if (node) node->Exit(exit_code);
  return exit_code;
}
