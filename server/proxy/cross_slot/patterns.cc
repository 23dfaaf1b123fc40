#include "server/proxy/cross_slot/patterns.h"

#include "cluster/base/slot.h"
#include "protocol/ascii.h"

namespace tessera::proxy::cross_slot {

std::optional<Patterns> PatternsOf(const CommandRow& row, Argv argv) {
  using protocol::EqualsIgnoreCase;
  std::optional<Patterns> patterns;
  if (row.across.needs != Needs::kSortPatterns) return patterns;
  for (size_t i = 2; i + 1 < argv.size(); ++i) {
    const bool is_get = EqualsIgnoreCase(argv[i], "GET");
    if (!is_get && !EqualsIgnoreCase(argv[i], "BY")) {
      i += EqualsIgnoreCase(argv[i], "STORE") ? 1 : 0;
      continue;
    }
    const std::string_view pattern = argv[++i], prefix = pattern.substr(0, pattern.find('*'));
    if (!patterns && (is_get || prefix != pattern)) patterns = Patterns();
    if (prefix == pattern) continue;
    const size_t open = prefix.find('{'), close = prefix.find('}', open);
    if (close != std::string_view::npos && close != open + 1)
      patterns->slots.push_back(cluster::SlotOf(prefix));
    else
      patterns->match_any_slot = true;
  }
  return patterns;
}

}  // namespace tessera::proxy::cross_slot
