#include "server/rows/one_slot_commands.h"

#include <array>
#include <vector>

#include "server/rows/command_table.h"

namespace tessera {
namespace {

template <typename... Words>
std::array<std::string_view, sizeof...(Words)> CommandOf(const Words&... words) {
  return {words...};
}

}  // namespace

bool RepeatForEachKey(const CommandRow& row, std::span<const std::string_view> argv, const OneSlotSink& add) {
  const bool becomes_set = row.across.repetition == Repetition::kSetForEachKey;
  if (!becomes_set && row.across.repetition != Repetition::kForEachKey) return false;
  std::vector<KeyPosition> keys;
  if (!FindKeys(row, argv, keys) || keys.size() < 2) return false;
  const auto step = static_cast<size_t>(keys[1].index - keys[0].index);
  const size_t first_option = static_cast<size_t>(keys.back().index) + step;
  if (first_option > argv.size()) return false;
  std::vector<std::string_view> command;
  for (const KeyPosition& key : keys) {
    const auto own = argv.subspan(static_cast<size_t>(key.index), step);
    command.assign(1, becomes_set ? "SET" : argv[0]);
    command.insert(command.end(), own.begin(), own.end());
    // The conditions have held for all keys together.
    for (const std::string_view option : argv.subspan(first_option))
      if (!protocol::EqualsIgnoreCase(option, "NX") && !protocol::EqualsIgnoreCase(option, "XX"))
        command.push_back(option);
    add(command);
  }
  return true;
}

ListMove::ListMove(std::span<const std::string_view> argv) : from(argv[1]), to(argv[2]) {
  const bool has_sides = argv.size() >= 5;
  if (!has_sides) return;
  from_head = protocol::EqualsIgnoreCase(argv[3], "LEFT");
  to_head = protocol::EqualsIgnoreCase(argv[4], "LEFT");
}

void ListMove::Repeat(std::string_view element, const OneSlotSink& add) const {
  add(CommandOf(to_head ? "LPUSH" : "RPUSH", to, element));
  add(CommandOf(from_head ? "LPOP" : "RPOP", from));
}

void SetMove::Repeat(std::string_view expiry_ms, const OneSlotSink& add) const {
  add(CommandOf("SREM", from, member));
  add(CommandOf("SADD", to, member));
  if (expiry_ms.empty()) {
    add(CommandOf("SPERSIST", to, "MEMBERS", "1", member));
  } else {
    add(CommandOf("SPEXPIREAT", to, expiry_ms, "MEMBERS", "1", member));
  }
}

}  // namespace tessera
