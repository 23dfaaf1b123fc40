#include "server/threads/workers.h"

#include <pthread.h>
#include <sched.h>
#include <sys/resource.h>

#include <algorithm>
#include <chrono>

#include "server/base/thread.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"

namespace tessera {
namespace {

// A batch thread does not preempt the loop when it wakes up.
void LowerThreadPriority(int niceness) {
  const sched_param none{};
  sched_setscheduler(0, SCHED_BATCH, &none);
  setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + niceness);
}

}  // namespace

void Workers::Run(std::function<bool()> step, std::function<void()> done) {
  ++jobs_started_;
  const size_t allowed = std::max<size_t>(count(), 1);
  std::unique_lock lock(mutex_);
  running_max_ = allowed;
  waiting_.push_back({std::move(step), std::move(done)});
  if (threads_.size() < std::min(allowed, running_ + waiting_.size())) StartThread();
  while (threads_.empty() && !waiting_.empty()) RunNextStep(lock);
  lock.unlock();
  wake_.notify_one();
}

bool Workers::CanRunAside() {
  if (threads_.empty() && count() > 0) StartThread();
  return !threads_.empty();
}

void Workers::Release(std::shared_ptr<const void> object) {
  if (count() > 0) Run([object = std::move(object)] { return false; });
}

void Workers::StartThread() {
  try {
    threads_.push_back(SpawnThread([this] { Work(); }));
  } catch (const ThreadError& error) {
    log::Warning("The node goes on with {} worker threads: {}", threads_.size(), error.what());
    count_ = [wanted = count_, most = threads_.size()] { return std::min(wanted(), most); };
  }
}

int Workers::Fork(const std::function<int()>& fork) {
  std::unique_lock lock(mutex_);
  const size_t allowed = std::exchange(running_max_, 0);
  while (running_ > 0) {
    lock.unlock();
    std::this_thread::sleep_for(std::chrono::microseconds(100));
    lock.lock();
  }
  const int child = fork();
  if (child != 0) {
    running_max_ = allowed;
    wake_.notify_all();
    return child;
  }
  count_ = nullptr;
  for (const Job& job : waiting_)
    while (job.step()) {
    }
  return 0;
}

void Workers::Stop() {
  count_ = nullptr;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  for (std::thread& thread : std::exchange(threads_, {})) thread.join();
  waiting_.clear();
  ended_.clear();
}

void Workers::Work() {
  pthread_setname_np(pthread_self(), "worker");
  LowerThreadPriority(niceness_);
  for (std::unique_lock lock(mutex_);;) {
    wake_.wait(lock, [this] { return stopping_ || (!waiting_.empty() && running_ < running_max_); });
    if (stopping_) return;
    RunNextStep(lock);
  }
}

void Workers::RunNextStep(std::unique_lock<std::mutex>& lock) {
  Job job = std::move(waiting_.front());
  waiting_.pop_front();
  ++running_;
  lock.unlock();
  if (!job.step()) job.step = nullptr;
  lock.lock();
  --running_;
  if (job.step) return waiting_.push_back(std::move(job));
  ended_.push_back(std::move(job));
  if (ended_.size() > 1) return;
  lock.unlock();  // the loop may preempt this thread as soon as it is woken
  loop_.Post([this, alive = std::weak_ptr(alive_)] {
    if (!alive.expired()) ReportEndedJobs();
  });
  lock.lock();
}

void Workers::ReportEndedJobs() {
  std::vector<Job> ended;
  {
    const std::lock_guard lock(mutex_);
    ended.swap(ended_);
  }
  for (const Job& job : ended)
    if (job.done) job.done();
  on_job_ended_();
}

}  // namespace tessera
