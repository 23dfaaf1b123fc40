// Does the blocking work for one small file, such as replacing it. It has a thread of its own, so the work waits
// neither for a snapshot nor for a file on another volume. The thread starts with the first job. Loop thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "protocol/error.h"

namespace tessera {

class DiskThread;
class EventLoop;

class FileWorker {
 public:
  // A job calls `progress` between two steps that may each take long. It must not touch what belongs to the loop.
  using Progress = std::function<void()>;
  using Job = std::function<Error(const Progress& progress)>;
  using Done = std::function<void(const Error& result)>;

  // The disk counts as hung after `timeout_ms` without progress. That variable must outlive the worker.
  FileWorker(EventLoop& loop, const int64_t& timeout_ms);
  ~FileWorker();

  // The job takes the place of an earlier one that has not started, so a slow disk builds up no queue. `done` is called
  // from the loop when the job has run, however late that is.
  void Run(Job job, Done done = nullptr);
  bool is_busy() const { return running_ != nullptr; }
  // Waiting for it is over: it has no job, or its disk hangs.
  bool is_settled() const { return !is_busy() || IsHung(timeout_ms_); }
  uint64_t job_count() const { return job_count_; }

  // Both give the result of the latest job, or an error reply with the code kUnavailable if the disk hangs. The worker
  // must be busy. Await calls `done` from the loop. Block calls only `meanwhile`, every few milliseconds.
  void Await(Done done);
  Error Block(int64_t timeout_ms, const std::function<void()>& meanwhile);

 private:
  struct Task {
    Job job;
    Done done;
    std::vector<Done> waiters;
    // The worker's thread writes these.
    Error result;
    std::atomic<int64_t> progress_us = 0;
    std::atomic<bool> has_ended = false;
  };

  void StartThread();
  void StartNext();
  void OnEnded(Task& task);
  bool IsHung(int64_t timeout_ms) const;
  void FailWaitersIfHung();

  EventLoop& loop_;
  const int64_t& timeout_ms_;
  std::shared_ptr<Task> running_, next_;
  uint64_t job_count_ = 0;
  std::unique_ptr<DiskThread> thread_;
};

}  // namespace tessera
