// Lets the loop make a call that almost always returns at once, but may hang, such as a write to a file. Handing every
// such call to another thread would cost two context switches in each loop iteration.
//
// The loop's thread makes the call itself. If the call takes long, a standby thread runs the loop until the call has
// returned. Only one of the two threads runs the loop at any time, so the loop's state needs no lock. To the caller,
// this looks as if Call had run further loop iterations.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <semaphore>

#include "server/threads/disk_thread.h"

namespace tessera {

class EventLoop;

class Standby {
 public:
  static constexpr std::chrono::milliseconds kTakeOverAfter{10};

  // `on_thread_change` runs on the thread that has just got the loop.
  Standby(EventLoop& loop, std::function<void()> on_thread_change);
  ~Standby();
  Standby(const Standby&) = delete;

  // Only at the end of a loop iteration, and not while serving(). `call` must not touch the loop's state. `on_delay`
  // runs on the standby thread, before its first loop iteration.
  void Call(const std::function<void()>& call, const std::function<void()>& on_delay);
  // Whether the standby thread runs the loop.
  bool serving() const { return serving_; }
  // While serving(): blocks until the call has returned, and returns false if it has not within `limit`.
  bool AwaitCall(std::chrono::milliseconds limit);

 private:
  static constexpr uint64_t kNoCall = 0, kTakenOver = UINT64_MAX;

  void Watch();
  void Serve();

  EventLoop& loop_;
  const std::function<void()> on_thread_change_;
  const std::function<void()>* on_delay_ = nullptr;
  bool serving_ = false;
  std::atomic<uint64_t> calls_ = 0;
  std::atomic<std::chrono::steady_clock::time_point> began_;
  std::atomic<uint64_t> running_ = kNoCall;  // the number of the call
  std::atomic<bool> returned_ = false;       // the call that was taken over
  std::atomic<bool> watching_ = false, stopping_ = false;
  std::binary_semaphore loop_is_free_{0};
  DiskThread thread_;  // last, so that it ends first
};

}  // namespace tessera
