#include "server/base/thread.h"

#include <sys/mman.h>

namespace tessera {

ThreadError::ThreadError(const std::system_error& cause)
    : std::runtime_error(
          "cannot start a thread: " + cause.code().message() +
          ". Check 'ulimit -u', systemd's TasksMax, and the container's pids limit and seccomp profile") {}

namespace thread_internal {

InheritedMask::InheritedMask() {
  sigset_t blocked;
  sigfillset(&blocked);
  for (const int crash : kCrashSignals) sigdelset(&blocked, crash);
  pthread_sigmask(SIG_SETMASK, &blocked, &before_);
}

InheritedMask::~InheritedMask() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

CrashStack::CrashStack() {
  stack_t stack{};
  sigaltstack(nullptr, &stack);
  if ((stack.ss_flags & SS_DISABLE) == 0) return;  // a sanitizer has installed its own
  // Not from the allocator, where the untouched pages would count against maxmemory.
  void* memory =
      mmap(nullptr, kCrashStackBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  if (memory == MAP_FAILED) return;
  memory_ = memory;
  stack = {.ss_sp = memory_, .ss_flags = 0, .ss_size = kCrashStackBytes};
  sigaltstack(&stack, nullptr);
}

CrashStack::~CrashStack() {
  if (memory_ == nullptr) return;
  const stack_t none{.ss_flags = SS_DISABLE};
  sigaltstack(&none, nullptr);
  munmap(memory_, kCrashStackBytes);
}

}  // namespace thread_internal
}  // namespace tessera
