#include "server/tools/feed/command_keys.h"

#include "cluster/base/slot.h"
#include "cluster/base/text.h"
#include "server/rows/one_slot_commands.h"

namespace tessera::tools {

using protocol::EqualsIgnoreCase;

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
  positions_.clear();
  FindKeys(*row, argv, positions_);
  for (const KeyPosition& key : positions_) {
    const auto index = static_cast<size_t>(key.index);
    keys.push_back({db, argv[index], index, (key.flags & kKeyRO) == 0, (key.flags & (kKeyRO | kKeyAccess)) != 0});
  }

  if (row->swaps_databases()) patterns.push_back({"*", 0});
  if (row->databases == NamedDatabases::kSecond) {
    keys = {{db, argv[1], 1, true, true}, {db, argv[1], 1, true, false}};
    db_argument = 2;
  }
  for (size_t i = 3; row->databases == NamedDatabases::kOptionDb && keys.size() == 2 && i + 1 < argv.size(); ++i)
    if (EqualsIgnoreCase(argv[i], "DB")) db_argument = i + 1;
  if (db_argument != 0) return cluster::ParseNumber(argv[db_argument], keys[1].db);
  for (size_t i = 2; row->across.needs == Needs::kSortPatterns && i + 1 < argv.size(); ++i) {
    const bool has_pattern = EqualsIgnoreCase(argv[i], "BY") || EqualsIgnoreCase(argv[i], "GET");
    if (has_pattern || EqualsIgnoreCase(argv[i], "STORE")) ++i;
    if (has_pattern && argv[i].find('*') != std::string_view::npos) patterns.push_back({argv[i], i});
  }
  return true;
}

uint16_t CommandKeys::Slot() const {
  if (keys.empty()) return copy::kSeveralSlots;
  const cluster::Slot slot = cluster::SlotOf(keys[0].key);
  for (size_t i = 1; i < keys.size(); ++i)
    if (cluster::SlotOf(keys[i].key) != slot) return copy::kSeveralSlots;
  for (const KeyPattern& pattern : patterns)
    if (pattern.text.find('}') > pattern.text.find('*') || cluster::SlotOf(pattern.text) != slot)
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
