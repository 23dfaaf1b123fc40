#include "server/status/units.h"

#include <fmt/format.h>

namespace tessera::status {

std::string BytesText(uint64_t bytes) {
  if (bytes < 1024) return fmt::format("{} B", bytes);
  constexpr std::string_view kPrefixes = "KMGTPE";
  double value = static_cast<double>(bytes) / 1024;
  size_t prefix = 0;
  for (; value >= 1024; ++prefix) value /= 1024;
  return fmt::format("{:.1f} {}iB", value, kPrefixes[prefix]);
}

std::string CountText(uint64_t number) {
  return number < 1000 ? std::to_string(number) : fmt::format("{},{:03}", CountText(number / 1000), number % 1000);
}

std::string Counted(uint64_t number, std::string_view singular, std::string_view plural) {
  if (number == 1) return fmt::format("1 {}", singular);
  return plural.empty() ? fmt::format("{} {}s", CountText(number), singular)
                        : fmt::format("{} {}", CountText(number), plural);
}

}  // namespace tessera::status
