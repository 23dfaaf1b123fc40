#include "server/proxy/cross_slot/wake_order.h"

#include <algorithm>
#include <vector>

namespace tessera::proxy::cross_slot {

// Clocks matter only for pushes within one round trip, because the first reply ends the other waits.
std::optional<std::string_view> FirstPushedKey(std::span<const Part> waits) {
  std::vector<std::string_view> first;
  for (const Part& wait : waits) {
    if (wait.reply == kYes) return std::nullopt;
    const std::vector<std::string_view> claim = protocol::RawElements(wait.reply);
    if (claim.size() == 2 && (first.empty() || protocol::RawInteger(claim[0]) < protocol::RawInteger(first[0])))
      first = claim;
  }
  if (first.empty() || protocol::IsRawNull(first[1])) return std::nullopt;
  return protocol::RawText(first[1]);
}

QueuedCommand WithKeyFirst(QueuedCommand command, std::string_view key) {
  std::vector<KeyPosition> keys;
  FindRoutedKeys(*command.row, std::vector<std::string_view>(command.argv.begin(), command.argv.end()), keys);
  const auto begin = command.argv.begin() + keys.front().index, end = command.argv.begin() + keys.back().index + 1;
  if (const auto found = std::find(begin, end, key); found != end) std::rotate(begin, found, found + 1);
  return command;
}

}  // namespace tessera::proxy::cross_slot
