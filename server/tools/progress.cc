#include "server/tools/progress.h"

#include <fmt/format.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "server/base/clock.h"
#include "server/base/one_line.h"
#include "server/status/units.h"
#include "server/tools/history/times.h"

namespace tessera::tools {
namespace {

bool IsOnTerminal() {
  const char* kind = std::getenv("TERM");
  return isatty(STDERR_FILENO) != 0 && (kind == nullptr || std::string_view(kind) != "dumb");
}

size_t TerminalColumns() {
  winsize size{};
  return ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
}

std::string BarOf(uint64_t percent) {
  constexpr size_t kWidth = 20;
  return fmt::format("[{:<{}}]", std::string(percent * kWidth / 100, '='), kWidth);
}

}  // namespace

Error WaitUntil(std::string_view what, int timeout_s, const std::function<bool()>& condition) {
  for (const Deadline deadline(timeout_s); !condition(); PauseBeforeRetry())
    if (deadline.passed()) return fmt::format("timed out after {} seconds waiting until {}", timeout_s, what);
  return {};
}

Progress::Progress() : on_terminal_(IsOnTerminal()) {}

void Progress::Update(std::string_view line) {
  if (!due()) return;
  next_ = Deadline(on_terminal_ ? 1 : 5);
  logged_state_.clear();
  if (!on_terminal_) return Note(line);
  ClearTerminalLine();
  // A line that wraps could not be rewritten.
  std::fputs(OneLine(line.substr(0, TerminalColumns() - 1)).c_str(), stderr);
  line_is_open_ = true;
}

void Progress::Update(std::string_view line, const Work& work) {
  const auto now = std::chrono::steady_clock::now();
  const bool is_new_step = !step_ || work.unit != step_->first.unit || work.done < step_->done;
  if (is_new_step) step_ = Step{now, work};
  step_->done = work.done;
  if (!due()) return;
  const double seconds = std::chrono::duration<double>(now - step_->start).count();
  const auto rate =
      static_cast<uint64_t>(static_cast<double>(work.done - step_->first.done) / std::max(seconds, 0.001));
  std::string speed = (work.unit == Unit::kBytes ? status::BytesText(rate) : status::Counted(rate, "key")) + "/s";
  if (work.total == 0) return Update(fmt::format("{} ({})", line, speed));
  if (rate != 0 && work.done < work.total) {
    const uint64_t left_s = (work.total - work.done) / rate + 1;
    speed += fmt::format(", {}:{:02} left", left_s / 60, left_s % 60);
  }
  const uint64_t percent = std::min(work.done, work.total) * 100 / work.total;
  if (on_terminal_) return Update(fmt::format("{} {}%, {}  {}", BarOf(percent), percent, speed, line));
  Update(fmt::format("{} ({}%, {})", line, percent, speed));
}

void Progress::UpdateIfChanged(std::string_view line, std::string_view state) {
  if (!due() || (!on_terminal_ && state == logged_state_)) return;
  Update(line);
  logged_state_ = state;
}

void Progress::Note(std::string_view line) {
  ClearTerminalLine();
  const std::string stamp = on_terminal_ ? "" : TimeText(UnixUs() / 1000) + " ";
  std::fprintf(stderr, "%s%s\n", stamp.c_str(), OneLine(line).c_str());
}

void Progress::ClearTerminalLine() {
  if (IsOnTerminal()) std::fputs("\r\033[K", stderr);
}

}  // namespace tessera::tools
