#include "server/net/prompt_thread.h"

#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>

namespace tessera {
namespace {

// The system's own header for it cannot be included beside <sched.h>.
struct SchedulingAttributes {
  uint32_t size = sizeof(SchedulingAttributes);
  uint32_t policy = SCHED_OTHER;
  uint64_t flags = 0;
  int32_t nice = 0;
  uint32_t priority = 0;
  uint64_t runtime_ns = 0;  // at a time
  uint64_t deadline_ns = 0;
  uint64_t period_ns = 0;
};

constexpr uint64_t kOthersAreAsBefore = 1;  // SCHED_FLAG_RESET_ON_FORK
constexpr uint64_t kShortestNs = 100'000;

}  // namespace

void MakeThreadPrompt() {
  if (sched_getscheduler(0) != SCHED_OTHER) return;  // keep the operator's setting
  const SchedulingAttributes wanted{
      .flags = kOthersAreAsBefore, .nice = getpriority(PRIO_PROCESS, 0), .runtime_ns = kShortestNs};
  syscall(SYS_sched_setattr, 0, &wanted, 0);  // nothing is lost where it is refused
}

}  // namespace tessera
