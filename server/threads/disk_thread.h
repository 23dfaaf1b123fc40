// One helper thread for calls that block on the disk (fsync, writing snapshots), so that the loop never does.
// Each snapshot also has one for its encoder. Jobs run in order; each completion runs on the loop's thread.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

namespace tessera {

class Reactor;

class DiskThread {
 public:
  explicit DiskThread(Reactor& reactor);
  ~DiskThread();  // finishes the queued jobs; their completions are dropped
  DiskThread(const DiskThread&) = delete;

  // `job` must not touch what belongs to the loop; `done` may be empty.
  void Run(std::function<void()> job, std::function<void()> done);
  // Waits until everything queued has run (completions come later, from the loop).
  void Drain();
  // The same, but returns false after `limit`.
  bool DrainFor(std::chrono::microseconds limit);
  // Jobs are numbered from 1. Returns 0 while none runs.
  uint64_t RunningJob();
  Reactor& reactor() const { return reactor_; }

 private:
  void Work();

  struct Job {
    std::function<void()> work, done;
  };
  Reactor& reactor_;
  std::mutex mutex_;
  std::condition_variable wake_, idle_;
  std::deque<Job> jobs_;
  bool stopping_ = false;
  bool working_ = false;
  uint64_t jobs_started_ = 0;
  std::thread thread_;
};

}  // namespace tessera
