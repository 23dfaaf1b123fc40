#include "server/tools/tools.h"

#include <fmt/format.h>
#include <sys/resource.h>

#include <algorithm>
#include <csignal>

#include "server/records/log.h"
#include "server/tools/backup/backup.h"
#include "server/tools/colocate.h"
#include "server/tools/copy/copy.h"
#include "server/tools/history/history.h"
#include "server/tools/restore/restore.h"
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
  const auto* name = std::ranges::find(kToolNames, mode.starts_with("--") ? mode.substr(2) : "");
  if (name == std::end(kToolNames)) return std::nullopt;
  const auto tool = static_cast<Tool>(name - kToolNames);
  const auto fail = [mode](const Error& error, int exit_code) {
    fmt::print(stderr, "tessera-cluster {}: {}\n", mode.substr(2), error.text());
    return exit_code;
  };
  Arguments arguments;
  if (const Error error = ParseArguments(tool, args.subspan(1), arguments)) return fail(error, kExitUsage);
  PrepareProcess();
  // These tools resume after any kind of end. The first process of a container ignores a signal without a handler.
  if (arguments.follow)
    for (const int number : {SIGTERM, SIGINT}) std::signal(number, [](int received) { _Exit(128 + received); });
  Connector connector = {arguments.connection}, from = {arguments.from.connection}, to = {arguments.to.connection};
  for (Connector* one : {&connector, &from, &to})
    if (const Error error = one->Prepare()) return fail(error, kExitUsage);

  const auto conclude = [&fail](const Error& error) { return error ? fail(error, kExitFailed) : 0; };
  const auto run_job = [&](Error (*run)(CopyJob&)) {
    CopyJob job = {arguments, {from, arguments.from.location}, {to, arguments.to.location}};
    return run(job);
  };
  switch (tool) {
    case Tool::kBackup:
      return conclude((arguments.follow ? RunContinuousBackup : RunBackup)(arguments, connector));
    case Tool::kRestore:
      return conclude((RestoresHistory(arguments) ? RunRestoreUntil : RunRestore)(arguments, connector));
    case Tool::kCopy:
      return conclude(run_job(RunCopy));
    case Tool::kCompare:
      return conclude(run_job(RunCompare));
    case Tool::kCutOver:
      return conclude(run_job(RunCutOver));
    case Tool::kHistory:
      return conclude(RunHistory(arguments));
    case Tool::kColocate:
      return conclude(RunColocate(arguments, connector));
    case Tool::kStatus:
      break;
  }
  return RunStatus(arguments, connector);
}

}  // namespace tessera::tools
