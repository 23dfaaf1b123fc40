// tessera-cluster COMMAND [options]: runs, describes, backs up, restores and copies deployments.
#include "server/tools/main.h"

#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include <algorithm>
#include <csignal>
#include <string_view>

#include "server/base/thread.h"
#include "server/records/log.h"
#include "server/tools/cli/command_line.h"
#include "server/tools/stop_signals.h"

namespace tessera::tools {
namespace {

void PrepareProcess(const Arguments& arguments) {
  // Both failures are reported as errors of the call.
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);
  std::signal(SIGCHLD, SIG_DFL);  // if it were ignored, the exit codes of children would be lost
  if (arguments.follow) ExitOnStopSignals();
  // A backup has two sockets and a file for each shard.
  if (rlimit files{}; getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  log::Open("", log::Level::kWarning);
}

Exit RunCommand(CommandLine& line, Report& report) {
  try {
    return line.command->run(line.arguments, report);
  } catch (const ThreadError& error) {
    return Error(error.what());
  }
}

}  // namespace

std::optional<std::vector<std::string>> ArgumentsIfCalled(std::span<char* const> argv) {
  constexpr std::string_view kSpellings[] = {"--backup",  "--restore",  "--status",  "--copy",
                                             "--compare", "--cut-over", "--history", "--colocate"};
  const std::string_view path = argv[0];
  const bool is_named = path.substr(path.rfind('/') + 1).starts_with(kProgramName);
  if (!is_named && (argv.size() < 2 || std::ranges::count(kSpellings, std::string_view(argv[1])) == 0))
    return std::nullopt;
  std::vector<std::string> words(argv.begin() + 1, argv.end());
  if (!is_named) words[0] = argv[1] + std::string_view("--").size();
  return words;
}

int Main(const std::vector<std::string>& words) {
  prctl(PR_SET_NAME, kProgramName);  // the image's health check finds the server by the name of its process
  DieOnStopSignals();                // reading a password file can block already
  CommandLine line;
  const Error mistake = line.Parse(words);
  if (!line.answer.empty()) {
    std::fputs(line.answer.c_str(), mistake ? stderr : stdout);
    if (!mistake) return 0;
  }
  PrepareProcess(line.arguments);
  Report report(line.arguments.json);
  Exit exit = mistake ? Exit(kExitUsage, mistake) : RunCommand(line, report);
  exit.error = WithoutPasswords(exit.error.text(), words);
  report.Finish(exit);
  const std::string name = line.command != nullptr ? line.command->FullName() : kProgramName;
  if (exit.error) std::fprintf(stderr, "%s: %s\n", name.c_str(), exit.error.text().c_str());
  if (exit.code == kExitUsage) std::fprintf(stderr, "For help, run: %s --help\n", name.c_str());
  return exit.code;
}

}  // namespace tessera::tools
