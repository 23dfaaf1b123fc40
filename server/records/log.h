// The operator's log: one line per thing that happened, in levels of Redis's `loglevel`. Any thread may log.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>

namespace tessera::config {
enum class LogFormat : uint8_t;
enum class LogTimestamp : uint8_t;
}  // namespace tessera::config

namespace tessera::log {

enum class Level { kDebug, kVerbose, kNotice, kWarning, kNothing };  // as config::LogLevel

// `file` empty = standard output. Returns an error text when the file cannot be opened; the old sink stays.
std::string Open(const std::string& file, Level level);
// The system's log gets each line as well, for good. `facility`: as in RFC 5424.
void AlsoToSystem(const std::string& ident, int facility);
void SetLevel(Level level);
// The layout of lines (log_format.h).
void SetFormat(config::LogFormat format, config::LogTimestamp timestamp);
// The letter in each line that says what this process is: M primary, S replica.
void SetRole(char role);
bool Enabled(Level level);
void Write(Level level, std::string_view line);
// Runs a job on a thread of its own. Any thread may call it.
using Executor = std::function<void(std::function<void()> job)>;
// From now on the lines pass through a queue (log_queue.h). A forked process writes its own lines directly. The
// executor must work until the process ends.
void StartQueue(Executor executor);
// Call it before the process exits. It gives up on a log that hangs.
void Flush();
// While this lives no other thread logs. Hold it during a fork.
[[nodiscard]] std::unique_lock<std::mutex> Quiet();
// For the handler of a crash: whatever the level, without locks and memory, and in Redis's layout without its prefix.
void WriteInSignalHandler(std::string_view line);

template <typename... Args>
void Debug(fmt::format_string<Args...> format, Args&&... args) {
  if (Enabled(Level::kDebug)) Write(Level::kDebug, fmt::format(format, std::forward<Args>(args)...));
}
template <typename... Args>
void Verbose(fmt::format_string<Args...> format, Args&&... args) {
  if (Enabled(Level::kVerbose)) Write(Level::kVerbose, fmt::format(format, std::forward<Args>(args)...));
}
template <typename... Args>
void Notice(fmt::format_string<Args...> format, Args&&... args) {
  if (Enabled(Level::kNotice)) Write(Level::kNotice, fmt::format(format, std::forward<Args>(args)...));
}
template <typename... Args>
void Warning(fmt::format_string<Args...> format, Args&&... args) {
  if (Enabled(Level::kWarning)) Write(Level::kWarning, fmt::format(format, std::forward<Args>(args)...));
}

}  // namespace tessera::log
