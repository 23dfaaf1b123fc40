#include "server/tools/feed/command_keys.h"
#include "server/rows/request_keys.h"

#include "cluster/base/text.h"
#include "server/rows/one_slot_commands.h"

namespace tessera::tools {

std::string_view KeyPattern::suffix() const {
  const std::string_view rest = text.substr(text.find('*') + 1);
  const size_t arrow = rest.find("->");
  return arrow != rest.npos && arrow + 2 < rest.size() ? rest.substr(0, arrow) : rest;
}

bool CommandKeys::Parse(int db, const Words& command) {
  argv = command;
  keys.clear();
  patterns.clear();
  db_argument = 0;
  const CommandTable::Result result = table_.Find(argv);
  row = result.row;
  if (result.found != CommandTable::Found::kYes || std::ssize(argv) < std::abs(row->arity)) return false;
  FindKeys(*row, argv, positions_);
  for (const KeyPosition& key : positions_) {
    const auto index = static_cast<size_t>(key.index);
    keys.push_back({db, argv[index], index, (key.flags & kKeyRO) == 0, (key.flags & (kKeyRO | kKeyAccess)) != 0});
  }

  if (row->swaps_databases()) patterns.push_back({"*", 0});
  if (row->databases == NamedDatabases::kSecond) keys = {{db, argv[1], 1, true, true}, {db, argv[1], 1, true, false}};
  if (const std::vector<size_t> named = DatabaseArguments(*row, argv); keys.size() == 2 && !named.empty()) {
    db_argument = named.back();
    return cluster::ParseNumber(argv[db_argument], keys[1].db);
  }
  for (const size_t i : SortPatternArguments(*row, argv))
    if (argv[i].find('*') != std::string_view::npos) patterns.push_back({argv[i], i});
  return true;
}

uint16_t CommandKeys::Slot(const cluster::HashPrefixes& prefixes) const {
  if (keys.empty()) return copy::kSeveralSlots;
  const cluster::Slot slot = prefixes.SlotOf(keys[0].key);
  for (size_t i = 1; i < keys.size(); ++i)
    if (prefixes.SlotOf(keys[i].key) != slot) return copy::kSeveralSlots;
  for (const KeyPattern& pattern : patterns)
    if (cluster::HashTagOf(pattern.prefix()).empty() || prefixes.SlotOf(pattern.text) != slot)
      return copy::kSeveralSlots;
  return slot;
}

std::vector<Words> CommandKeys::Split() const {
  std::vector<Words> commands;
  if (keys.size() < 2) return commands;
  RepeatForEachKey(*row, argv, [&](auto command) { commands.emplace_back(command.begin(), command.end()); });
  return commands;
}

}  // namespace tessera::tools
