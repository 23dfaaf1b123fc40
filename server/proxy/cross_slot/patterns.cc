#include "server/proxy/cross_slot/patterns.h"

#include "cluster/base/slot.h"
#include "server/rows/request_keys.h"

namespace tessera::proxy::cross_slot {

std::optional<Patterns> PatternsOf(const CommandRow& row, Argv argv) {
  std::optional<Patterns> patterns;
  for (const size_t i : SortPatternArguments(row, argv)) {
    const std::string_view pattern = argv[i], prefix = pattern.substr(0, pattern.find('*'));
    if (!patterns) patterns = Patterns();
    if (prefix == pattern) continue;
    const size_t open = prefix.find('{'), close = prefix.find('}', open);
    if (close != std::string_view::npos && close != open + 1)
      patterns->slots.push_back(cluster::OrdinarySlotOf(prefix));
    else
      patterns->match_any_slot = true;
  }
  return patterns;
}

}  // namespace tessera::proxy::cross_slot
