// How a line of the log is laid out (option log-format). Pure functions.
//   legacy   Redis's layout: pid:role date mark text
//   logfmt   pid=1 role=primary timestamp="..." level=notice message="..."   the names of Valkey 8.1
//   json     an object with the same names, one per line
// By default, the last two have the time as UTC in ISO 8601. Text is escaped so that a line is a line and, in
// JSON, valid UTF-8 whatever a client put into a name.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "server/config/config.h"
#include "server/records/log.h"

namespace tessera::log {

struct Line {
  int pid;
  char role;  // M primary, S replica
  int64_t unix_ms;
  Level level;
  std::string_view text;
  config::LogTimestamp timestamp = config::LogTimestamp::kLegacy;
};

// Without the line's end.
// For the legacy format and syslog: line ends and other control characters, except tabs, become \n, \r and \xHH.
std::string ControlsEscaped(std::string_view text);

std::string Formatted(config::LogFormat format, const Line& line);

// The same for who may take neither memory nor locks, such as a signal handler: nothing is taken while the line fits into
// the buffer, and the layout is not kLegacy, whose date asks for the time zone.
using LineBuffer = fmt::basic_memory_buffer<char, 4096>;
void AppendFormatted(LineBuffer& out, config::LogFormat format, const Line& line);

// Of the character in front; 0: no UTF-8.
size_t Utf8Length(std::string_view text);
inline constexpr std::string_view kReplacement = "\xef\xbf\xbd";  // U+FFFD

// Between the quotes of a JSON string; bytes that are no UTF-8 become U+FFFD.
std::string JsonEscaped(std::string_view text);

}  // namespace tessera::log
