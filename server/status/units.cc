#include "server/status/units.h"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>

#include "server/base/one_line.h"
#include "server/records/log_format.h"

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

std::string DurationText(int64_t usec) {
  if (usec < 1000) return fmt::format("{} µs", usec);
  if (usec < 999'500) return fmt::format("{:.3g} ms", static_cast<double>(usec) / 1e3);
  return fmt::format("{:.1f} s", static_cast<double>(usec) / 1e6);
}

std::string PercentText(int64_t part, int64_t whole) {
  const double percent = 100 * static_cast<double>(part) / static_cast<double>(std::max<int64_t>(whole, 1));
  return fmt::format("{:.{}f}%", percent, part != 0 && percent < 9.95 ? 1 : 0);
}

std::string UtcText(int64_t unix_s) {
  const time_t time = unix_s;
  tm parts{};
  char text[32];
  return {text, strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", gmtime_r(&time, &parts))};
}

std::string ListText(const std::vector<std::string>& items, std::string_view conjunction) {
  constexpr size_t kItemsMax = 3;
  std::string text;
  for (size_t i = 0; i < items.size(); ++i) {
    if (i == kItemsMax) return fmt::format("{} {} {} more", text, conjunction, CountText(items.size() - i));
    if (i > 0) text += i + 1 == items.size() ? fmt::format(" {} ", conjunction) : ", ";
    text += items[i];
  }
  return text;
}

std::string Printable(std::string_view text) {
  constexpr size_t kBytesMax = 100;
  std::string out;
  while (!text.empty() && out.size() < kBytesMax) {
    const std::string_view character = text.substr(0, log::Utf8Length(text));
    // U+0080 to U+009F, and U+2000 to U+207F, which has the marks of direction.
    const bool is_special = (character >= "\xc2\x80" && character <= "\xc2\x9f") || character.starts_with("\xe2\x80") ||
                            character.starts_with("\xe2\x81");
    const bool is_safe = !character.empty() && !IsControlCharacter(text[0]) && !is_special;
    out += is_safe ? std::string(character) : fmt::format("\\x{:02x}", static_cast<uint8_t>(text[0]));
    text.remove_prefix(is_safe ? character.size() : 1);
  }
  return text.empty() ? out : out + "...";
}

}  // namespace tessera::status
