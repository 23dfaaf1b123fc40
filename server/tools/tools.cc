#include "server/tools/tools.h"

#include <fmt/core.h>
#include <sys/resource.h>

#include <csignal>

#include "server/records/log.h"
#include "server/tools/backup.h"
#include "server/tools/restore.h"
#include "server/tools/status.h"

namespace tessera::tools {
namespace {

constexpr int kExitFailed = 1, kExitUsage = 2;

void PrepareProcess() {
  // Both failures are reported as errors of the call.
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);
  // A backup has two sockets and a file for each shard.
  if (rlimit files{}; getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  log::Open("", log::Level::kWarning);
}

}  // namespace

std::optional<int> RunTool(std::span<const std::string_view> args) {
  const std::string_view mode = args.empty() ? "" : args[0];
  if (mode != "--backup" && mode != "--restore" && mode != "--status") return std::nullopt;
  const Tool tool = mode == "--backup" ? Tool::kBackup : mode == "--restore" ? Tool::kRestore : Tool::kStatus;
  const auto fail = [mode](const Error& error, int exit_code) {
    fmt::print(stderr, "tessera-cluster {}: {}\n", mode.substr(2), error.text());
    return exit_code;
  };
  Arguments arguments;
  if (const Error error = ParseArguments(tool, args.subspan(1), arguments)) return fail(error, kExitUsage);
  PrepareProcess();
  Connector connector = {arguments.connection};
  if (const Error error = connector.Prepare()) return fail(error, kExitUsage);
  if (tool == Tool::kStatus) return RunStatus(arguments, connector);
  const Error error = tool == Tool::kBackup ? RunBackup(arguments, connector) : RunRestore(arguments, connector);
  return error ? fail(error, kExitFailed) : 0;
}

}  // namespace tessera::tools
