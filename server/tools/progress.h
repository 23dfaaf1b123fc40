// Progress lines on standard error, and the waiting of the tools.
#pragma once

#include <chrono>
#include <string_view>
#include <thread>

namespace tessera::tools {

class Deadline {
 public:
  explicit Deadline(int seconds) : end_(std::chrono::steady_clock::now() + std::chrono::seconds(seconds)) {}
  bool passed() const { return std::chrono::steady_clock::now() >= end_; }

 private:
  std::chrono::steady_clock::time_point end_;
};

inline void PauseBeforeRetry() { std::this_thread::sleep_for(std::chrono::milliseconds(100)); }

// On a terminal, one line is rewritten every second. A log gets a new line every five seconds.
class Progress {
 public:
  Progress();
  ~Progress() { Clear(); }
  Progress(const Progress&) = delete;

  bool due() const { return next_.passed(); }
  void Update(std::string_view line);    // does nothing unless it is due
  void Note(std::string_view line);      // a line that stays
  void Conclude(std::string_view line);  // the result, on standard output

 private:
  void Clear();

  const bool on_terminal_;
  bool line_is_open_ = false;
  Deadline next_{1};
};

}  // namespace tessera::tools
