#include "server/tools/clean_up.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <system_error>

#include "server/tools/progress.h"

namespace tessera::tools {
namespace {

// Returns the status of waitpid.
int AwaitCommandProcess(pid_t command, const sigset_t& signals) {
  int outcome = 0;
  while (waitpid(command, &outcome, WNOHANG) == 0)
    if (const int number = sigwaitinfo(&signals, nullptr); number > 0 && number != SIGCHLD) kill(command, number);
  return outcome;
}

// The programs that the command has started get SIGTERM when it dies.
void AwaitOrphanedPrograms() {
  constexpr int kOrphanTimeoutS = 5;
  for (const Deadline deadline(kOrphanTimeoutS); waitpid(-1, nullptr, WNOHANG) >= 0 && !deadline.passed();)
    PauseBeforeRetry();
}

}  // namespace

Error CleanUpAfterSignal(void (*clean_up)()) {
  sigset_t signals, before;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGCHLD}) sigaddset(&signals, number);
  sigprocmask(SIG_BLOCK, &signals, &before);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  const pid_t parent = getpid(), command = fork();
  if (command <= 0) {
    const int failure = errno;
    sigprocmask(SIG_SETMASK, &before, nullptr);
    if (command < 0) return "cannot start a process: " + std::generic_category().message(failure);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) raise(SIGKILL);
    return {};
  }
  const int outcome = AwaitCommandProcess(command, signals);
  if (!WIFSIGNALED(outcome)) std::_Exit(WEXITSTATUS(outcome));
  AwaitOrphanedPrograms();
  clean_up();
  sigprocmask(SIG_SETMASK, &before, nullptr);
  if (sigismember(&signals, WTERMSIG(outcome)) == 1) raise(WTERMSIG(outcome));
  std::_Exit(128 + WTERMSIG(outcome));
}

}  // namespace tessera::tools
