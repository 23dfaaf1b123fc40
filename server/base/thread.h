// The only way to start a thread. Signals such as SIGTERM belong to the main thread, so a new thread blocks them from
// its first instruction. It does not block the signals of a crash: the kernel would end the process without a report.
#pragma once

#include <csignal>
#include <future>
#include <stdexcept>
#include <system_error>
#include <thread>
#include <utility>

namespace tessera {

inline constexpr int kCrashSignals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGSYS};
inline constexpr size_t kCrashStackBytes = 512 << 10;

// The system allows no more threads. The text is for the operator. A running server catches this where it starts the
// thread, and continues. During the start of a server, and in a tool, main reports it and exits.
class ThreadError : public std::runtime_error {
 public:
  explicit ThreadError(const std::system_error& cause);
};

namespace thread_internal {

// While it exists, the calling thread has the signal mask that a new thread should inherit.
class InheritedMask {
 public:
  InheritedMask();
  InheritedMask(const InheritedMask&) = delete;
  ~InheritedMask();

 private:
  sigset_t before_{};
};

// A second stack for the calling thread, on which the overflow of the first can be reported.
class CrashStack {
 public:
  CrashStack();
  CrashStack(const CrashStack&) = delete;
  ~CrashStack();

 private:
  void* memory_ = nullptr;
};

template <typename Work, typename Start>
auto Spawn(Work work, Start start) {
  const InheritedMask mask;
  try {
    return start([work = std::move(work)]() mutable {
      const CrashStack stack;
      return work();
    });
  } catch (const std::system_error& error) {
    throw ThreadError(error);
  }
}

}  // namespace thread_internal

// Throws ThreadError.
template <typename Work>
std::thread SpawnThread(Work work) {
  return thread_internal::Spawn(std::move(work), [](auto body) { return std::thread(std::move(body)); });
}

// The same for work with a result. The future's destructor waits for the thread.
template <typename Work>
auto SpawnTask(Work work, std::launch policy = std::launch::async) {
  return thread_internal::Spawn(std::move(work), [policy](auto body) { return std::async(policy, std::move(body)); });
}

}  // namespace tessera
