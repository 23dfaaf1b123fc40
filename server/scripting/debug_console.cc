#include "server/scripting/debug_console.h"

#include <fmt/format.h>
#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <utility>

namespace tessera::scripting {
namespace {

// A script may log in an endless loop. Output beyond this limit is dropped until the client has been answered.
constexpr size_t kAnswerMax = size_t{64} << 20;
constexpr size_t kReadAtOnce = size_t{16} << 10;
constexpr int64_t kWordsMax = 1024;
constexpr size_t kWordMax = size_t{64} << 10;

}  // namespace

DebugConsole::DebugConsole(int socket, ByteStream& stream)
    : socket_(socket),
      stream_(stream),
      parser_({.max_multibulk = kWordsMax, .max_bulk = kWordMax, .max_inline = kWordMax}) {
  sigset_t ending;
  sigemptyset(&ending);
  for (const int signal : {SIGTERM, SIGINT}) sigaddset(&ending, signal);
  pthread_sigmask(SIG_BLOCK, &ending, &signals_);
}

void DebugConsole::Leave() { pthread_sigmask(SIG_SETMASK, &signals_, nullptr); }

void DebugConsole::Say(std::string line) {
  if (lines_bytes_ > kAnswerMax) return;
  lines_bytes_ += line.size() + sizeof(std::string);
  if (lines_bytes_ > kAnswerMax) line = "<hint> The output was truncated.";
  std::ranges::replace_if(line, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  lines_.push_back(std::move(line));
}

bool DebugConsole::Send() {
  std::string answer = fmt::format("*{}\r\n", lines_.size());
  for (const std::string& line : lines_) answer.append("+").append(line).append("\r\n");
  lines_.clear();
  lines_bytes_ = 0;
  return SendBytes(answer);
}

bool DebugConsole::WaitFor(short event) const {
  pollfd socket{.fd = socket_, .events = event, .revents = 0};
  return ppoll(&socket, 1, nullptr, &signals_) > 0;
}

bool DebugConsole::HasGone() const {
  pollfd socket{.fd = socket_, .events = POLLRDHUP, .revents = 0};
  return poll(&socket, 1, 0) > 0;
}

bool DebugConsole::SendBytes(std::string_view bytes) {
  while (!bytes.empty()) {
    iovec part{const_cast<char*>(bytes.data()), bytes.size()};
    const ssize_t sent = stream_.Write(&part, 1);
    if (sent >= 0) {
      bytes.remove_prefix(static_cast<size_t>(sent));
    } else if (errno != EINTR && (errno != EAGAIN || !WaitFor(POLLOUT))) {
      return false;
    }
  }
  return true;
}

DebugConsole::Heard DebugConsole::Listen() {
  input_.erase(0, std::exchange(used_, 0));
  while (true) {
    if (!input_.empty()) {
      const protocol::ParseResult result = parser_.Parse(input_, words_);
      switch (result.status) {
        using Status = protocol::ParseResult::Status;
        case Status::kCommand:
          used_ = result.consumed;
          return Heard::kCommand;
        case Status::kEmpty:
          input_.erase(0, result.consumed);
          continue;
        case Status::kError:
          return Heard::kNonsense;
        case Status::kNeedMore:
          break;
      }
    }
    const size_t kept = input_.size();
    input_.resize(kept + kReadAtOnce);
    const ssize_t received = stream_.Read(input_.data() + kept, kReadAtOnce);
    const int error = errno;
    input_.resize(kept + static_cast<size_t>(std::max<ssize_t>(received, 0)));
    if (received == 0) return Heard::kNothing;
    if (received < 0 && error != EINTR && (error != EAGAIN || !WaitFor(POLLIN))) return Heard::kNothing;
  }
}

}  // namespace tessera::scripting
