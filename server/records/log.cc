#include "server/records/log.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <paths.h>
#include <poll.h>
#include <spdlog/details/null_mutex.h>
#include <spdlog/sinks/base_sink.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <mutex>
#include <vector>

#include "server/records/log_format.h"
#include "server/records/log_queue.h"

namespace tessera::log {
namespace {

// The process has one log, as it has one standard output.
std::atomic<char> role{'M'};
std::atomic<bool> also_to_system{false};
std::atomic<Level> threshold{Level::kNotice};
std::atomic<config::LogFormat> layout{config::LogFormat::kLegacy};
std::atomic<config::LogTimestamp> timestamp_layout{config::LogTimestamp::kLegacy};
std::mutex writing;  // orders the lines, and covers the lock of the C library's time zone
// The queue is not destroyed at exit, because its thread may hang in a write.
std::atomic<Queue*> queue{nullptr};
std::atomic<pid_t> pid_of_queue{0};
// These are set before there are other threads or signal handlers.
std::string file_path;  // empty: standard output
std::string system_ident;
int system_facility = 0;

// Reserved for the log, so that it can report that the process has no descriptor left.
std::atomic<int> spare_descriptor{-1};

int OpenFile(const std::string& path) { return open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644); }

bool WriteWhole(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = write(fd, bytes.data(), bytes.size());
    if (written > 0) {
      bytes.remove_prefix(static_cast<size_t>(written));
    } else if (written < 0 && errno == EAGAIN) {
      pollfd pipe = {.fd = fd, .events = POLLOUT, .revents = 0};
      poll(&pipe, 1, -1);
    } else if (written == 0 || errno != EINTR) {
      return false;
    }
  }
  return true;
}

// Opened for each write, so that log rotation needs no more than moving the file away.
bool AppendToFile(const std::string& path, std::string_view bytes) {
  int fd = OpenFile(path);
  if (fd < 0 && errno == EMFILE) {
    close(spare_descriptor.exchange(-1));
    fd = OpenFile(path);
  }
  if (fd < 0) return false;
  const bool written = WriteWhole(fd, bytes);
  close(fd);
  if (spare_descriptor < 0) spare_descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC);
  return written;
}

// A failure can be reported nowhere.
void WriteOut(std::string_view bytes) {
  static_cast<void>(file_path.empty() ? WriteWhole(STDOUT_FILENO, bytes) : AppendToFile(file_path, bytes));
}

// What syslog(3) would send, which takes locks. A system's log that reads nothing is not waited for for long.
void SendToSystem(int priority, std::string_view line) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = _PATH_LOG};
  const timeval patience{.tv_sec = 1, .tv_usec = 0};
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  LineBuffer message;
  fmt::format_to(std::back_inserter(message), "<{}>{}[{}]: {}", system_facility | priority, system_ident, getpid(),
                 line);
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
  (void)sendto(fd, message.data(), message.size(), MSG_NOSIGNAL, reinterpret_cast<sockaddr*>(&address), sizeof address);
  close(fd);
}

int PriorityOf(Level level) {
  constexpr int kPriorities[] = {LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING, LOG_WARNING};
  return kPriorities[static_cast<int>(level)];
}

// The caller holds `writing`.
QueuedLine MakeLine(Level level, std::string_view text) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const Line line = {.pid = getpid(),
                     .role = role,
                     .unix_ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count(),
                     .level = level,
                     .text = text,
                     .timestamp = timestamp_layout};
  return {level, Formatted(layout, line) + '\n', also_to_system ? ControlsEscaped(text) : std::string()};
}

// It collects the lines for one write, so that a slow disk catches up.
class BatchSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
  void sink_it_(const spdlog::details::log_msg& message) override { bytes_.append(message.payload); }
  void flush_() override { WriteOut({bytes_.data(), bytes_.size()}); }

  spdlog::memory_buf_t bytes_;
};

void WriteLines(const std::vector<QueuedLine>& lines) {
  BatchSink sink;
  for (const QueuedLine& line : lines) {
    if (also_to_system) syslog(PriorityOf(line.level), "%s", line.for_system.c_str());
    sink.log({"tessera", spdlog::level::info, line.formatted});
  }
  sink.flush();
}

void WriteQueuedLines(const std::vector<QueuedLine>& lines, uint64_t dropped) {
  WriteLines(lines);
  if (dropped == 0) return;
  std::unique_lock lock(writing);
  const QueuedLine notice =
      MakeLine(Level::kWarning, fmt::format("{} lines are missing here, because the log was too slow", dropped));
  lock.unlock();
  WriteLines({notice});
}

bool IsForked() { return queue != nullptr && pid_of_queue != getpid(); }

}  // namespace

std::string Open(const std::string& file, Level level) {
  std::string path;
  if (!file.empty()) {
    // Absolute, because CONFIG SET dir must not move the log.
    std::error_code error;
    path = std::filesystem::absolute(file, error).string();
    if (error) return fmt::format("{}: {}", file, error.message());
    if (!AppendToFile(path, "")) return fmt::format("{}: {}", file, std::strerror(errno));
  }
  file_path = std::move(path);
  threshold = level;
  return {};
}

void AlsoToSystem(const std::string& ident, int facility) {
  system_ident = ident;  // openlog does not copy it
  system_facility = facility << 3;
  openlog(system_ident.c_str(), LOG_PID | LOG_NDELAY | LOG_NOWAIT, system_facility);
  also_to_system = true;
}

void SetLevel(Level level) { threshold = level; }
void SetFormat(config::LogFormat format, config::LogTimestamp timestamp) {
  layout = format;
  timestamp_layout = timestamp;
}
void SetRole(char letter) { role = letter; }
bool Enabled(Level level) { return level >= threshold.load(std::memory_order_relaxed); }

void Write(Level level, std::string_view line) {
  if (!Enabled(level)) return;
  std::unique_lock lock(writing);
  QueuedLine made = MakeLine(level, line);
  if (IsForked()) {
    // The parent's writer may have held the lock of syslog(3).
    if (also_to_system) SendToSystem(PriorityOf(level), made.for_system);
    WriteOut(made.formatted);
  } else if (Queue* const lines = queue) {
    const uint64_t number = lines->Push(std::move(made));
    lock.unlock();
    lines->AwaitBriefly(number);
  } else {
    std::fflush(stdout);  // the tools print there too
    WriteLines({made});
  }
}

void StartQueue(Executor executor) {
  pid_of_queue = getpid();
  queue = new Queue(std::move(executor), WriteQueuedLines);
}

void Flush() {
  if (const Queue* lines = queue; lines != nullptr && !IsForked()) lines->Flush();
}

std::unique_lock<std::mutex> Quiet() { return std::unique_lock(writing); }

void WriteInSignalHandler(std::string_view line) {
  // A crashed process must end even if its log hangs.
  constexpr unsigned kGiveUpAfterS = 10;
  alarm(kGiveUpAfterS);
  Flush();
  if (also_to_system) SendToSystem(LOG_WARNING, line);
  LineBuffer out;
  if (layout == config::LogFormat::kLegacy) {
    out.append(line.data(), line.data() + line.size());
  } else {
    timespec now{};
    clock_gettime(CLOCK_REALTIME, &now);
    AppendFormatted(out, layout,
                    {.pid = getpid(),
                     .role = role,
                     .unix_ms = now.tv_sec * 1000 + now.tv_nsec / 1'000'000,
                     .level = Level::kWarning,
                     .text = line,
                     .timestamp = timestamp_layout});
  }
  out.push_back('\n');
  WriteOut({out.data(), out.size()});
  alarm(0);
}

}  // namespace tessera::log
