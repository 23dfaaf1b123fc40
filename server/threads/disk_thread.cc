#include "server/threads/disk_thread.h"

#include "server/base/thread.h"
#include "server/net/event_loop.h"

namespace tessera {

DiskThread::DiskThread(Reactor& reactor) : reactor_(reactor), thread_(SpawnThread([this] { Work(); })) {}

DiskThread::~DiskThread() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  thread_.join();
}

void DiskThread::Run(std::function<void()> job, std::function<void()> done) {
  {
    std::lock_guard lock(mutex_);
    jobs_.push_back({std::move(job), std::move(done)});
  }
  wake_.notify_one();
}

void DiskThread::Drain() {
  std::unique_lock lock(mutex_);
  idle_.wait(lock, [this] { return jobs_.empty() && !working_; });
}

bool DiskThread::DrainFor(std::chrono::microseconds limit) {
  std::unique_lock lock(mutex_);
  return idle_.wait_for(lock, limit, [this] { return jobs_.empty() && !working_; });
}

uint64_t DiskThread::RunningJob() {
  std::lock_guard lock(mutex_);
  return working_ ? jobs_started_ : 0;
}

void DiskThread::Work() {
  std::unique_lock lock(mutex_);
  while (true) {
    wake_.wait(lock, [this] { return stopping_ || !jobs_.empty(); });
    if (jobs_.empty()) return;
    Job job = std::move(jobs_.front());
    jobs_.pop_front();
    working_ = true;
    ++jobs_started_;
    lock.unlock();
    job.work();
    job.work = nullptr;  // It may own a file, and closing a deleted file takes long.
    if (job.done) reactor_.Post(std::move(job.done));
    lock.lock();
    working_ = false;
    if (!jobs_.empty()) continue;
    lock.unlock();  // Otherwise a waiter would wake up only to wait for the mutex.
    idle_.notify_all();
    lock.lock();
  }
}

}  // namespace tessera
