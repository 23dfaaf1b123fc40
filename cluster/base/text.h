// Helpers for text forms such as those of nodes.conf.
#pragma once

#include <charconv>
#include <string_view>
#include <vector>

namespace tessera::cluster {

template <typename N>
bool ParseNumber(std::string_view text, N& n) {
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), n);
  return error == std::errc() && end == text.data() + text.size() && !text.empty();
}

// The parts between the separators, as views into `text`. An empty text has one empty part.
inline std::vector<std::string_view> Split(std::string_view text, char separator, bool skip_empty) {
  std::vector<std::string_view> parts;
  for (;;) {
    const size_t at = text.find(separator);
    const std::string_view part = text.substr(0, at);
    if (!part.empty() || !skip_empty) parts.push_back(part);
    if (at == text.npos) return parts;
    text.remove_prefix(at + 1);
  }
}

}  // namespace tessera::cluster
