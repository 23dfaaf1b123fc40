#include "server/records/log.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <paths.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <mutex>

#include "server/records/log_format.h"

namespace tessera::log {
namespace {

// The process has one log, as it has one standard output; spdlog's registry holds it and is thread-safe.
std::atomic<char> role{'M'};
std::atomic<bool> also_to_system{false};
std::atomic<Level> threshold{Level::kNotice};
std::atomic<config::LogFormat> layout{config::LogFormat::kLegacy};
std::mutex writing;  // held while the libraries behind this hold locks of theirs
// For signal handlers, which cannot ask the libraries; set before there are any.
std::string file_path;  // empty: standard output
std::string system_ident;
int system_facility = 0;

// Reserved for the log, so that it can report that the process has no descriptor left.
std::atomic<int> spare_descriptor{-1};

int OpenFile(const std::string& path) { return open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644); }

// Opened for each line, so that log rotation needs no more than moving the file away.
bool AppendToFile(const std::string& path, const char* bytes, size_t count) {
  int fd = OpenFile(path);
  if (fd < 0 && errno == EMFILE) {
    close(spare_descriptor.exchange(-1));
    fd = OpenFile(path);
  }
  if (fd < 0) return false;
  const bool written = write(fd, bytes, count) == static_cast<ssize_t>(count);
  close(fd);
  if (spare_descriptor < 0) spare_descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC);
  return written;
}

class FileSink : public spdlog::sinks::base_sink<std::mutex> {
 public:
  explicit FileSink(std::string path) : path_(std::move(path)) {}

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    spdlog::memory_buf_t line;
    formatter_->format(message, line);
    (void)AppendToFile(path_, line.data(), line.size());  // nowhere to complain to
  }
  void flush_() override {}

  const std::string path_;
};

// What syslog(3) would send, which takes locks. A system's log that reads nothing is not waited for for long.
void SendToSystem(std::string_view line) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = _PATH_LOG};
  const timeval patience{.tv_sec = 1, .tv_usec = 0};
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  LineBuffer message;
  fmt::format_to(std::back_inserter(message), "<{}>{}[{}]: {}", system_facility | LOG_WARNING, system_ident, getpid(),
                 line);
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
  (void)sendto(fd, message.data(), message.size(), MSG_NOSIGNAL, reinterpret_cast<sockaddr*>(&address), sizeof address);
  close(fd);
}

}  // namespace

std::string Open(const std::string& file, Level level) {
  try {
    spdlog::sink_ptr sink;
    if (file.empty()) {
      sink = std::make_shared<spdlog::sinks::stdout_sink_mt>();
    } else {
      // Absolute, because CONFIG SET dir must not move the log.
      std::string path = std::filesystem::absolute(file).string();
      if (!AppendToFile(path, "", 0)) return fmt::format("{}: {}", file, std::strerror(errno));
      sink = std::make_shared<FileSink>(path);
      file_path = std::move(path);
    }
    auto logger = std::make_shared<spdlog::logger>("tessera", sink);
    logger->set_pattern("%v");
    logger->set_level(spdlog::level::trace);
    logger->flush_on(spdlog::level::trace);
    spdlog::set_default_logger(logger);
  } catch (const std::exception& e) {
    return e.what();
  }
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
void SetFormat(config::LogFormat format) { layout = format; }
void SetRole(char letter) { role = letter; }
bool Enabled(Level level) { return level >= threshold.load(std::memory_order_relaxed); }

void Write(Level level, std::string_view line) {
  if (!Enabled(level)) return;
  const std::lock_guard lock(writing);
  if (also_to_system) {
    constexpr int kPriorities[] = {LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING, LOG_WARNING};
    syslog(kPriorities[static_cast<int>(level)], "%s", ControlsEscaped(line).c_str());
  }
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  spdlog::default_logger_raw()->info(
      "{}", Formatted(layout, {.pid = getpid(),
                               .role = role,
                               .unix_ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count(),
                               .level = level,
                               .text = line}));
}

std::unique_lock<std::mutex> Quiet() { return std::unique_lock(writing); }

void WriteInSignalHandler(std::string_view line) {
  if (also_to_system) SendToSystem(line);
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
                     .text = line});
  }
  out.push_back('\n');
  if (!file_path.empty()) {
    (void)AppendToFile(file_path, out.data(), out.size());
  } else if (write(STDOUT_FILENO, out.data(), out.size()) < 0) {
    return;  // there is nowhere left to report it
  }
}

}  // namespace tessera::log
