// Passes the lines of the log to a thread that writes them, so that a slow disk or an unread pipe stalls no other
// thread. The order of the lines stays. Any thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "server/records/log.h"

namespace tessera::log {

struct QueuedLine {
  Level level;
  std::string formatted;   // with its line break
  std::string for_system;  // empty without syslog
};

class Queue {
 public:
  // `dropped` lines came after these, and found the queue full.
  using Output = std::function<void(const std::vector<QueuedLine>& lines, uint64_t dropped)>;

  Queue(Executor executor, Output output) : executor_(std::move(executor)), output_(std::move(output)) {}

  // Returns the line's number, or 0 if the writer is behind, so that waiting for the line is useless.
  uint64_t Push(QueuedLine line);
  // A healthy log has a line before the reply that follows it. All these waits together take a small share of the time.
  void AwaitBriefly(uint64_t number);
  // Waits for all lines, unless the output hangs. It takes no lock and no memory, so a signal handler may call it.
  void Flush() const;

 private:
  void WriteAll();

  const Executor executor_;
  const Output output_;
  std::mutex mutex_;
  std::condition_variable has_written_;
  std::vector<QueuedLine> lines_;
  size_t bytes_ = 0;
  uint64_t dropped_ = 0;
  bool is_scheduled_ = false;
  int64_t allowance_us_ = 0, allowance_counted_us_ = 0;  // for AwaitBriefly
  std::atomic<uint64_t> pushed_ = 0, written_ = 0;
  std::atomic<int64_t> progress_us_ = 0;  // when the writer last got work or finished some
};

}  // namespace tessera::log
