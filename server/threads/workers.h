// Threads for work that takes long and needs nothing of the event loop. They start when they are first needed, sleep
// while there is no job, and have a lower priority than the loop. The loop should therefore never wait for them.
//
// SliceScheduler and Offloads own one pool each. All functions are for the loop's thread.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

namespace tessera {

class EventLoop;

class Workers {
 public:
  // `on_job_ended` is called on the loop after one or more jobs have ended.
  // With less than the default niceness, the loop often waits for the end of a worker's time slice. With more, other
  // processes would starve the workers, and queries would time out.
  Workers(EventLoop& loop, std::function<void()> on_job_ended, int niceness = 10)
      : loop_(loop), on_job_ended_(std::move(on_job_ended)), niceness_(niceness) {}
  Workers(const Workers&) = delete;
  ~Workers() { Stop(); }

  void SetCount(std::function<size_t()> count) { count_ = std::move(count); }
  // How many jobs may run at once. If it is 0, the caller does its work on the loop instead.
  size_t count() const { return count_ ? count_() : 0; }
  uint64_t jobs_started() const { return jobs_started_; }
  // Starts the first thread. If the system refuses that, Run works on the loop.
  bool CanRunAside();

  // Calls `step` on a worker until it returns false, and destroys it there. Other jobs run between the calls. Then
  // calls `done` on the loop, between commands, and destroys it there.
  void Run(std::function<bool()> step, std::function<void()> done = nullptr);
  // Drops a reference on a worker, if there is one. For objects whose destructor takes long.
  void Release(std::shared_ptr<const void> object);
  // Calls `fork` while no step runs. The new process has no workers, so it first finishes the steps of all jobs.
  int Fork(const std::function<int()>& fork);
  // Waits for the running steps, and drops all jobs.
  void Stop();

 private:
  struct Job {
    std::function<bool()> step;
    std::function<void()> done;
  };

  void StartThread();
  void Work();
  void RunNextStep(std::unique_lock<std::mutex>& lock);
  void ReportEndedJobs();

  EventLoop& loop_;
  const std::function<void()> on_job_ended_;
  const int niceness_;
  std::function<size_t()> count_;
  uint64_t jobs_started_ = 0;
  std::vector<std::thread> threads_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // posted tasks may outlive this object

  std::mutex mutex_;  // guards the rest
  std::condition_variable wake_;
  std::deque<Job> waiting_;
  std::vector<Job> ended_;
  size_t running_ = 0, running_max_ = 1;
  bool stopping_ = false;
};

}  // namespace tessera
