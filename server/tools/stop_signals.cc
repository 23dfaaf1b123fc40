#include "server/tools/stop_signals.h"

#include <sys/time.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <initializer_list>

namespace tessera::tools {
namespace {

constexpr unsigned kStopDelayMaxS = 25;  // Kubernetes kills a container after 30

void SetHandler(int number, void (*handler)(int)) {
  struct sigaction action = {};
  action.sa_handler = handler;
  action.sa_flags = SA_RESTART | SA_NODEFER;
  sigaction(number, &action, nullptr);
}

void SetStopHandler(void (*handler)(int)) {
  for (const int number : {SIGTERM, SIGINT}) SetHandler(number, handler);
}

void ExitFor(int number) { std::_Exit(128 + number); }

}  // namespace

void DieOnStopSignals() {
  SetStopHandler([](int number) {
    SetHandler(number, SIG_DFL);
    raise(number);
    ExitFor(number);
  });
}

void ExitOnStopSignals() { SetStopHandler(ExitFor); }

// The running alarm is the record of the request.
void DelayStopSignals() {
  SetStopHandler([](int number) {
    ExitOnStopSignals();
    SetHandler(SIGALRM, number == SIGINT ? +[](int) { ExitFor(SIGINT); } : +[](int) { ExitFor(SIGTERM); });
    alarm(kStopDelayMaxS);
  });
}

bool IsStopRequested() {
  itimerval timer = {};
  return getitimer(ITIMER_REAL, &timer) == 0 && timerisset(&timer.it_value);
}

void FinishStop() { raise(SIGALRM); }

}  // namespace tessera::tools
