#include "server/records/log_format.h"

#include <fmt/format.h>
#include <utf8proc.h>

#include <chrono>
#include <cstdlib>
#include <ctime>
#include <iterator>

#include "server/base/one_line.h"

namespace tessera::log {
namespace {

constexpr char kMark[] = {'.', '-', '*', '#'};
constexpr std::string_view kLevelName[] = {"debug", "verbose", "notice", "warning"};

std::string_view RoleName(char role) { return role == 'S' ? "replica" : "primary"; }

std::string LegacyDate(int64_t unix_ms, config::LogTimestamp format) {
  if (format == config::LogTimestamp::kMilliseconds) return std::to_string(unix_ms);
  const auto seconds = static_cast<std::time_t>(unix_ms / 1000);
  std::tm local{};
  localtime_r(&seconds, &local);
  char date[32];
  if (format == config::LogTimestamp::kIso8601) {
    std::strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S", &local);
    const int64_t zone_minutes = std::abs(local.tm_gmtoff) / 60;
    return fmt::format("{}.{:03}{}{:02}:{:02}", date, unix_ms % 1000, local.tm_gmtoff < 0 ? '-' : '+',
                       zone_minutes / 60, zone_minutes % 60);
  }
  std::strftime(date, sizeof date, "%d %b %Y %H:%M:%S", &local);
  return fmt::format("{}.{:03d}", date, unix_ms % 1000);
}

void AppendIsoDate(LineBuffer& out, int64_t unix_ms) {
  const std::chrono::sys_time<std::chrono::milliseconds> instant{std::chrono::milliseconds(unix_ms)};
  const auto day = std::chrono::floor<std::chrono::days>(instant);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss time(instant - day);
  fmt::format_to(std::back_inserter(out), "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z", static_cast<int>(date.year()),
                 static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()), time.hours().count(),
                 time.minutes().count(), time.seconds().count(), time.subseconds().count());
}

void AppendTimestamp(LineBuffer& out, const Line& line) {
  if (line.timestamp != config::LogTimestamp::kMilliseconds) return AppendIsoDate(out, line.unix_ms);
  fmt::format_to(std::back_inserter(out), "{}", line.unix_ms);
}

void Append(LineBuffer& out, std::string_view text) { out.append(text.data(), text.data() + text.size()); }

void AppendEscaped(LineBuffer& out, std::string_view text) {
  while (!text.empty()) {
    const char c = text.front();
    const size_t length = Utf8Length(text);
    if (length == 0) {
      Append(out, kReplacement);
    } else if (c == '"' || c == '\\') {
      out.push_back('\\');
      out.push_back(c);
    } else if (c == '\n') {
      Append(out, "\\n");
    } else if (c == '\r') {
      Append(out, "\\r");
    } else if (c == '\t') {
      Append(out, "\\t");
    } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) {
      fmt::format_to(std::back_inserter(out), "\\u{:04x}", static_cast<unsigned>(c));
    } else {
      Append(out, text.substr(0, length));
    }
    text.remove_prefix(length == 0 ? 1 : length);
  }
}

void AppendControlsEscaped(LineBuffer& out, std::string_view text) {
  for (const char c : text) {
    if (c == '\n') {
      Append(out, "\\n");
    } else if (c == '\r') {
      Append(out, "\\r");
    } else if (c != '\t' && IsControlCharacter(c)) {
      fmt::format_to(std::back_inserter(out), "\\x{:02x}", static_cast<unsigned>(c));
    } else {
      out.push_back(c);
    }
  }
}

}  // namespace

size_t Utf8Length(std::string_view text) {
  int32_t character = 0;
  const auto length = utf8proc_iterate(reinterpret_cast<const uint8_t*>(text.data()), std::ssize(text), &character);
  return length < 0 ? 0 : static_cast<size_t>(length);
}

std::string JsonEscaped(std::string_view text) {
  LineBuffer out;
  AppendEscaped(out, text);
  return fmt::to_string(out);
}

void AppendFormatted(LineBuffer& out, config::LogFormat format, const Line& line) {
  const std::string_view level = kLevelName[static_cast<int>(line.level)];
  const auto end = std::back_inserter(out);
  switch (format) {
    case config::LogFormat::kLogfmt:
      fmt::format_to(end, "pid={} role={} timestamp=\"", line.pid, RoleName(line.role));
      AppendTimestamp(out, line);
      fmt::format_to(end, "\" level={} message=\"", level);
      AppendEscaped(out, line.text);
      return out.push_back('"');
    case config::LogFormat::kJson:
      fmt::format_to(end, R"({{"pid":{},"role":"{}","timestamp":")", line.pid, RoleName(line.role));
      AppendTimestamp(out, line);
      fmt::format_to(end, R"(","level":"{}","message":")", level);
      AppendEscaped(out, line.text);
      return Append(out, "\"}");
    case config::LogFormat::kLegacy:
      break;
  }
  fmt::format_to(end, "{}:{} {} {} ", line.pid, line.role, LegacyDate(line.unix_ms, line.timestamp),
                 kMark[static_cast<int>(line.level)]);
  AppendControlsEscaped(out, line.text);
}

std::string ControlsEscaped(std::string_view text) {
  LineBuffer out;
  AppendControlsEscaped(out, text);
  return fmt::to_string(out);
}

std::string Formatted(config::LogFormat format, const Line& line) {
  LineBuffer out;
  AppendFormatted(out, format, line);
  return fmt::to_string(out);
}

}  // namespace tessera::log
