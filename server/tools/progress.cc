#include "server/tools/progress.h"

#include <unistd.h>

#include <cstdio>
#include <utility>

#include "server/base/one_line.h"

namespace tessera::tools {

Progress::Progress() : on_terminal_(isatty(STDERR_FILENO) != 0) {}

void Progress::Update(std::string_view line) {
  if (!due()) return;
  next_ = Deadline(on_terminal_ ? 1 : 5);
  if (!on_terminal_) return Note(line);
  Clear();
  std::fputs(OneLine(line).c_str(), stderr);
  line_is_open_ = true;
}

void Progress::Note(std::string_view line) {
  Clear();
  std::fprintf(stderr, "%s\n", OneLine(line).c_str());
}

void Progress::Conclude(std::string_view line) {
  Clear();
  std::printf("%s\n", OneLine(line).c_str());
  std::fflush(stdout);
}

void Progress::Clear() {
  if (std::exchange(line_is_open_, false)) std::fputs("\r\033[K", stderr);
}

}  // namespace tessera::tools
