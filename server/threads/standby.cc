#include "server/threads/standby.h"

#include <cassert>
#include <csignal>
#include <cstdlib>
#include <thread>
#include <utility>

#include "server/net/event_loop.h"
#include "server/records/log.h"

namespace tessera {
namespace {

// After so many looks without a call the thread sleeps, so that an idle server does not wake up.
constexpr int kIdlePeriodsMax = 50;
constexpr std::chrono::seconds kExitWait(1);

// The kernel wakes only the main thread for a signal, even if that thread hangs. Unblocking takes the signal over.
void TakePendingStopSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

}  // namespace

Standby::Standby(EventLoop& loop, std::function<void()> on_thread_change)
    : loop_(loop), on_thread_change_(std::move(on_thread_change)), thread_(loop) {}

Standby::~Standby() { stopping_ = true; }

void Standby::Call(const std::function<void()>& call, const std::function<void()>& on_delay) {
  assert(!serving_);
  on_delay_ = &on_delay;
  uint64_t number = calls_.load(std::memory_order_relaxed) + 1;
  calls_.store(number, std::memory_order_relaxed);
  began_.store(std::chrono::steady_clock::now(), std::memory_order_relaxed);
  running_ = number;
  if (!watching_ && !watching_.exchange(true)) thread_.Run([this] { Watch(); }, {});
  call();
  if (running_.compare_exchange_strong(number, kNoCall)) [[likely]]
    return;
  returned_ = true;
  loop_.Post([] {});
  loop_is_free_.acquire();
  returned_ = false;
  running_ = kNoCall;
  on_thread_change_();
}

void Standby::Watch() {
  for (int idle_periods = 0; !stopping_;) {
    const uint64_t calls = calls_;
    uint64_t number = running_;
    const bool is_running = number != kNoCall && number != kTakenOver;
    std::this_thread::sleep_until((is_running ? began_.load() : std::chrono::steady_clock::now()) + kTakeOverAfter);
    if (is_running && running_.compare_exchange_strong(number, kTakenOver)) Serve();
    idle_periods = calls == calls_ ? idle_periods + 1 : 0;
    if (idle_periods < kIdlePeriodsMax) continue;
    watching_ = false;
    // A call that began just now has not started another watch.
    if (running_ == kNoCall || watching_.exchange(true)) return;
    idle_periods = 0;
  }
}

void Standby::Serve() {
  serving_ = true;
  on_thread_change_();
  (*on_delay_)();
  loop_.Post([] {});  // the interrupted iteration has replies to send
  loop_.RunUntil([this] {
    TakePendingStopSignals();
    return returned_.load();
  });
  // The server has shut down. The main thread cannot end the process while it hangs.
  if (loop_.stopped() && !AwaitCall(kExitWait)) {
    log::Flush();
    std::_Exit(0);
  }
  serving_ = false;
  loop_is_free_.release();
}

bool Standby::AwaitCall(std::chrono::milliseconds limit) {
  assert(serving_);
  const auto deadline = std::chrono::steady_clock::now() + limit;
  while (!returned_ && std::chrono::steady_clock::now() < deadline)
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  return returned_;
}

}  // namespace tessera
