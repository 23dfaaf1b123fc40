// A disk thread that has one job at a time. The loop collects the result with Poll, so it can also do that while a
// command waits for the disk. Loop thread.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <utility>

#include "server/threads/disk_thread.h"

namespace tessera::tiering {

// After this time without a result, the requests that need the disk get an error.
inline constexpr int64_t kHangsAfterMs = 5000;

class IoLane {
 public:
  explicit IoLane(Reactor& reactor) : thread_(reactor) {}

  bool is_busy() const { return finish_ != nullptr; }
  int64_t wait_ms() const { return is_busy() && !is_done_ ? waited_ms_ : 0; }
  bool hangs() const { return wait_ms() >= kHangsAfterMs; }

  // `work` runs on the thread, and `finish` in a later Poll.
  void Start(std::function<void()> work, std::function<void()> finish) {
    finish_ = std::move(finish);
    is_done_ = false;
    waited_ms_ = 0;
    const auto job = [this, work = std::move(work)] {
      work();
      is_done_ = true;
    };
    thread_.Run(job, [] {});  // the completion wakes the loop
  }
  void Poll() {
    if (is_busy() && is_done_) std::exchange(finish_, nullptr)();
  }
  // Only ticks count as waiting, so that a process that was frozen does not blame its disk.
  void Tick(int64_t ms) { waited_ms_ += ms; }
  // Returns false if the job is still running then.
  bool WaitFor(int64_t ms) { return thread_.DrainFor(std::chrono::milliseconds(ms)); }

 private:
  std::function<void()> finish_;
  std::atomic<bool> is_done_ = false;
  int64_t waited_ms_ = 0;
  DiskThread thread_;
};

}  // namespace tessera::tiering
