// Times and durations on the command line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tessera::tools {

// "2026-03-01 14:02:59" in local time, or as in RFC 3339. Returns Unix milliseconds.
std::optional<int64_t> ParseTime(std::string_view text);
// "2026-03-01T14:02:59.000Z"
std::string TimeText(int64_t unix_ms);
// A positive number with s, m, h or d. Returns milliseconds.
std::optional<int64_t> ParseDuration(std::string_view text);

}  // namespace tessera::tools
