#include "server/tools/history/times.h"

#include <fmt/format.h>

#include <ctime>

#include "cluster/base/text.h"

namespace tessera::tools {

std::optional<int64_t> ParseTime(std::string_view text) {
  const std::string terminated(text);
  tm parts{};
  const char* rest = strptime(terminated.c_str(), "%Y-%m-%dT%H:%M:%S", &parts);
  if (rest == nullptr) rest = strptime(terminated.c_str(), "%Y-%m-%d %H:%M:%S", &parts);
  if (rest == nullptr) return std::nullopt;
  int64_t ms = 0;
  if (*rest == '.')
    for (int64_t unit = 100; *++rest >= '0' && *rest <= '9'; unit /= 10) ms += unit * (*rest - '0');

  const bool is_local = *rest == '\0';
  tm zone{};
  if (!is_local && std::string_view(rest) != " UTC")
    if (rest = strptime(rest, " %z", &zone); rest == nullptr || *rest != '\0') return std::nullopt;
  const tm given = parts;
  parts.tm_isdst = -1;
  const int64_t seconds = is_local ? mktime(&parts) : timegm(&parts) - zone.tm_gmtoff;
  // Both functions move a time that does not exist, such as the 30th of February.
  if (seconds <= 0 || parts.tm_mday != given.tm_mday || parts.tm_hour != given.tm_hour) return std::nullopt;
  return seconds * 1000 + ms;
}

std::string TimeText(int64_t unix_ms) {
  const time_t seconds = unix_ms / 1000;
  tm parts{};
  gmtime_r(&seconds, &parts);
  char text[64];
  return fmt::format("{}.{:03}Z", std::string_view(text, strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts)),
                     unix_ms % 1000);
}

std::optional<int64_t> ParseDuration(std::string_view text) {
  constexpr std::string_view kUnits = "smhd";
  constexpr int64_t kUnitMs[] = {1000, 60'000, 3'600'000, 86'400'000};
  const size_t unit = text.empty() ? kUnits.npos : kUnits.find(text.back());
  int count = 0;
  if (unit == kUnits.npos || !cluster::ParseNumber(text.substr(0, text.size() - 1), count) || count <= 0)
    return std::nullopt;
  return count * kUnitMs[unit];
}

}  // namespace tessera::tools
