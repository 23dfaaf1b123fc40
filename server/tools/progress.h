// Progress lines on standard error, and the waiting of the tools.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "protocol/error.h"

namespace tessera::tools {

class Deadline {
 public:
  explicit Deadline(int seconds) : end_(std::chrono::steady_clock::now() + std::chrono::seconds(seconds)) {}
  bool passed() const { return std::chrono::steady_clock::now() >= end_; }

 private:
  std::chrono::steady_clock::time_point end_;
};

inline void PauseBeforeRetry() { std::this_thread::sleep_for(std::chrono::milliseconds(100)); }

// `what` continues "waiting until ...".
Error WaitUntil(std::string_view what, int timeout_s, const std::function<bool()>& condition);

// On a terminal, one line is rewritten every second. A log gets a line with a time stamp every five seconds.
class Progress {
 public:
  enum class Unit : uint8_t { kKeys, kBytes };
  struct Work {
    Unit unit;
    uint64_t done, total;  // a total of 0 is unknown
  };

  Progress();
  ~Progress() {
    if (line_is_open_) ClearTerminalLine();
  }
  Progress(const Progress&) = delete;

  bool due() const { return next_.passed(); }
  void Update(std::string_view line);  // shows nothing unless it is due
  // Adds a bar, the rate and the time left. The rate counts from the first call of a step, which need not be due.
  void Update(std::string_view line, const Work& work);
  // For work that has no end. A log gets no line while `state` is the same as at its last line.
  void UpdateIfChanged(std::string_view line, std::string_view state);
  void Note(std::string_view line);  // a line that stays

  static void ClearTerminalLine();

 private:
  struct Step {
    std::chrono::steady_clock::time_point start;
    Work first;
    uint64_t done = 0;
  };

  const bool on_terminal_;
  bool line_is_open_ = false;
  Deadline next_{1};
  std::optional<Step> step_;
  std::string logged_state_;
};

}  // namespace tessera::tools
