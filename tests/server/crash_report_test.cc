#include "server/process/crash_report.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <csignal>
#include <stdexcept>

#include "server/base/thread.h"
#include "server/records/last_command.h"
#include "server/rows/command_table.h"

namespace tessera {
namespace {

// In a process of its own, whose standard output, where the log goes, is what the test reads. A sanitizer's handlers
// make room for the one that is tested.
void Report() {
  dup2(STDERR_FILENO, STDOUT_FILENO);
  for (int signal : {SIGSEGV, SIGABRT, SIGBUS, SIGFPE, SIGILL}) std::signal(signal, SIG_DFL);
  crash_report::Enable(true);
}

// Far deeper than any stack.
[[gnu::noinline]] int Recurse(volatile int* left) {
  volatile int local[256] = {*left - 1};
  return *left == 0 ? 0 : Recurse(local) + local[1];
}

TEST(CrashReport, TellsOfAStackThatHasRunOut) {
  const auto fail = [] {
    Report();
    volatile int left = 1 << 30;
    Recurse(&left);
  };
  EXPECT_EXIT(fail(), testing::KilledBySignal(SIGSEGV),
              "crashed by signal: 11.*Accessing address: 0x.*Recurse.*REDIS BUG REPORT END");
}

TEST(CrashReport, ReportsAStackOverflowOfAnotherThread) {
  const auto fail = [] {
    Report();
    volatile int left = 1 << 30;
    SpawnThread([&left] { Recurse(&left); }).join();
  };
  EXPECT_EXIT(fail(), testing::KilledBySignal(SIGSEGV), "crashed by signal: 11");
}

TEST(CrashReport, NamesTheExceptionThatNobodyCaught) {
  const auto refuse = [](int number) {
    if (number == 0) throw std::range_error("");
  };
  const auto fail = [&]() noexcept {
    Report();
    refuse(0);
  };
  EXPECT_EXIT(fail(), testing::KilledBySignal(SIGABRT), "Uncaught exception: std::range_error");
}

TEST(CrashReport, EndsAtOnceWhenItFailsItself) {
  const auto fail = [] {
    Report();
    crash_report::SetCommands(reinterpret_cast<const CommandTable*>(uintptr_t{4096}));
    last_command = reinterpret_cast<const CommandRow*>(uintptr_t{4096});
    std::abort();
  };
  EXPECT_EXIT(fail(), testing::KilledBySignal(SIGSEGV), "crashed by signal: 6");
}

}  // namespace
}  // namespace tessera
