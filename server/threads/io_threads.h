// Threads that help the loop's thread when many sockets are ready at once (`io-threads`). They read, parse, execute
// plain reads, write and encrypt. The loop hands out a list of such work and goes on when all of it is done. So nothing
// else runs beside them, and the rest of the server needs no locks.
//
// The loop never waits for a thread that has not started. The others take the share of a sleeping or preempted one.
// Between the lists the threads sleep, and where there is no processor left for them they are seldom woken.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

namespace tessera {

class IoThreads {
 public:
  IoThreads() = default;
  ~IoThreads();
  IoThreads(const IoThreads&) = delete;

  // So many threads in all, the loop's own included: one means none beside it. After a ThreadError, those that have
  // started do the work.
  void Resize(size_t threads);
  bool on() const { return !helpers_.empty(); }
  size_t count() const { return helpers_.size() + 1; }
  // Whether a list of this length is currently worth waking a thread for.
  bool Help(size_t count);
  // For tests and benchmarks: the other threads then do all work of every list, while the loop's thread waits.
  void HelpAlways(bool always) { always_ = always; }
  bool helps_always() const { return always_ && on(); }

  // Calls `work` once for each item below `count`. The loop's thread has the number 0. Returns when all are done: how
  // many of them by other threads. Each item stands for `sockets_per_item` sockets.
  using Work = std::function<void(size_t item, size_t thread)>;
  size_t ForEach(size_t count, const Work& work, size_t sockets_per_item = 1);

  // Of each thread beside the loop's, since it was started.
  struct Helper {
    std::thread thread;
    int64_t busy_us = 0;
  };
  const std::vector<std::unique_ptr<Helper>>& helpers() const { return helpers_; }

 private:
  void Run(Helper& helper, size_t thread);
  size_t TakeWork(size_t thread);  // returns how much it was

  std::vector<std::unique_ptr<Helper>> helpers_;
  bool always_ = false;
  size_t in_vain_ = 0;  // lists of late that were done before anybody came ...
  size_t rest_ = 0;     // ... and for which nobody is called now

  // The list under way. Only who is inside may read it.
  const Work* work_ = nullptr;
  size_t count_ = 0;
  std::atomic<size_t> next_ = 0;
  // How many helpers are inside, and whether more may enter.
  std::atomic<uint32_t> inside_ = 0;
  static constexpr uint32_t kOpen = uint32_t{1} << 31;

  std::atomic<uint32_t> calls_ = 0;  // helpers sleep until this changes
  std::atomic<bool> ending_ = false;
};

}  // namespace tessera
