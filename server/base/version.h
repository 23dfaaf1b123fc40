// What this server calls itself. Clients and tools switch features on the Redis version.
#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <system_error>

namespace tessera {

inline constexpr std::string_view kRedisVersion = "7.4.0";
inline constexpr std::string_view kTesseraVersion = TESSERA_VERSION;

// "7.2.4" as 0x070204.
inline std::optional<int> VersionNumber(std::string_view text) {
  int number = 0;
  for (int i = 0; i < 3; ++i) {
    if (i > 0 && !text.starts_with('.')) return std::nullopt;
    if (i > 0) text.remove_prefix(1);
    uint8_t part = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), part);
    if (error != std::errc()) return std::nullopt;
    text.remove_prefix(static_cast<size_t>(end - text.data()));
    number = number << 8 | part;
  }
  return text.empty() ? std::optional(number) : std::nullopt;
}

inline bool IsVersionAtLeast(std::string_view text, int major, int minor) {
  return VersionNumber(text).value_or(0) >= (major << 16 | minor << 8);
}

}  // namespace tessera
