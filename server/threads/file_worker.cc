#include "server/threads/file_worker.h"

#include <cassert>
#include <chrono>
#include <utility>

#include "server/base/clock.h"
#include "server/base/thread.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

constexpr int kHangCheckMs = 100;
constexpr std::chrono::milliseconds kBlockingStep(5);

Error HungDiskError() {
  return {ErrorCode::kUnavailable, "ERR the disk does not respond. The file may still be written"};
}

}  // namespace

FileWorker::FileWorker(EventLoop& loop, const int64_t& timeout_ms) : loop_(loop), timeout_ms_(timeout_ms) {}

FileWorker::~FileWorker() = default;

void FileWorker::Run(Job job, Done done) {
  if (thread_ == nullptr) StartThread();
  ++job_count_;
  if (next_ == nullptr) next_ = std::make_shared<Task>();
  next_->job = std::move(job);
  next_->done = std::move(done);
  StartNext();
}

void FileWorker::StartThread() {
  try {
    thread_ = std::make_unique<DiskThread>(loop_);
    loop_.Every(kHangCheckMs, [this] { FailWaitersIfHung(); });
  } catch (const ThreadError& error) {
    log::Verbose("The main thread does the work on a file: {}", error.what());
  }
}

void FileWorker::StartNext() {
  if (next_ == nullptr || (running_ != nullptr && !running_->has_ended)) return;
  running_ = std::exchange(next_, nullptr);
  running_->progress_us = MonotonicUs();
  const auto work = [task = running_] {
    task->result = task->job([&task] { task->progress_us = MonotonicUs(); });
    task->has_ended = true;
  };
  const auto done = [this, task = running_] { OnEnded(*task); };
  if (thread_ != nullptr) return thread_->Run(work, done);
  work();
  loop_.Post(done);
}

void FileWorker::OnEnded(Task& task) {
  if (running_.get() == &task) running_.reset();
  StartNext();
  if (const Done done = std::exchange(task.done, nullptr)) done(task.result);
  for (const Done& waiter : std::exchange(task.waiters, {})) waiter(task.result);
}

bool FileWorker::IsHung(int64_t timeout_ms) const {
  return is_busy() && !running_->has_ended && (MonotonicUs() - running_->progress_us) / 1000 >= timeout_ms;
}

void FileWorker::FailWaitersIfHung() {
  if (!IsHung(timeout_ms_)) return;
  for (const std::shared_ptr<Task>& task : {running_, next_})
    if (task != nullptr)
      for (const Done& waiter : std::exchange(task->waiters, {})) waiter(HungDiskError());
}

void FileWorker::Await(Done done) {
  assert(is_busy());
  (next_ != nullptr ? next_ : running_)->waiters.push_back(std::move(done));
}

Error FileWorker::Block(int64_t timeout_ms, const std::function<void()>& meanwhile) {
  assert(is_busy());
  const std::shared_ptr<Task> latest = next_ != nullptr ? next_ : running_;
  while (!latest->has_ended) {
    if (IsHung(timeout_ms)) return HungDiskError();
    StartNext();
    thread_->DrainFor(kBlockingStep);
    meanwhile();
  }
  return latest->result;
}

}  // namespace tessera
