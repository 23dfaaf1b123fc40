#include "server/tools/feed/command_keys.h"

#include <algorithm>

#include "cluster/base/slot.h"
#include "cluster/base/text.h"

namespace tessera::tools {

using protocol::EqualsIgnoreCase;

bool CommandKeys::Parse(int db, const Words& command) {
  argv = command;
  keys.clear();
  patterns.clear();
  const CommandTable::Result result = table_.Find(argv);
  row = result.row;
  if (result.found != CommandTable::Found::kYes || std::ssize(argv) < std::abs(row->arity)) return false;
  positions_.clear();
  FindKeys(*row, argv, positions_);
  for (const KeyPosition& key : positions_) {
    const auto index = static_cast<size_t>(key.index);
    keys.push_back({db, argv[index], index, (key.flags & kKeyRO) == 0, (key.flags & (kKeyRO | kKeyAccess)) != 0});
  }

  const std::string_view name = row->name;
  if (name == "swapdb") patterns.emplace_back("*");
  if (name == "move") {
    keys = {{db, argv[1], 1, true, true}, {db, argv[1], 1, true, false}};
    return cluster::ParseNumber(argv[2], keys[1].db);
  }
  for (size_t i = 3; name == "copy" && keys.size() == 2 && i + 1 < argv.size(); ++i)
    if (EqualsIgnoreCase(argv[i], "DB")) return cluster::ParseNumber(argv[i + 1], keys[1].db);
  for (size_t i = 3; name == "sort" && i < argv.size(); ++i)
    if ((EqualsIgnoreCase(argv[i - 1], "BY") || EqualsIgnoreCase(argv[i - 1], "GET")) &&
        argv[i].find('*') != std::string_view::npos)
      patterns.push_back(argv[i]);
  return true;
}

uint16_t CommandKeys::Slot() const {
  if (keys.empty()) return copy::kSeveralSlots;
  const cluster::Slot slot = cluster::SlotOf(keys[0].key);
  for (size_t i = 1; i < keys.size(); ++i)
    if (cluster::SlotOf(keys[i].key) != slot) return copy::kSeveralSlots;
  for (const std::string_view pattern : patterns)
    if (pattern.find('}') > pattern.find('*') || cluster::SlotOf(pattern) != slot) return copy::kSeveralSlots;
  return slot;
}

std::vector<Words> CommandKeys::Split() const {
  struct Rule {
    std::string_view name, single;
    size_t step;
  };
  // A stream has a conditional command only if it has written all its keys.
  constexpr Rule kRules[] = {{"del", "DEL", 1},         {"unlink", "UNLINK", 1},      {"mset", "SET", 2},
                             {"msetnx", "SET", 2},      {"msetex", "SET", 2},         {"ts.madd", "TS.MADD", 3},
                             {"pfcount", "PFCOUNT", 1}, {"json.mset", "JSON.MSET", 3}};
  if (keys.size() < 2) return {};
  const Rule* rule = std::ranges::find(kRules, row->name, &Rule::name);
  if (rule == std::end(kRules) || keys.back().index + rule->step > argv.size()) return {};
  std::vector<Words> commands;
  for (const KeyUse& key : keys) {
    Words& command = commands.emplace_back(1, rule->single);
    for (size_t i = 0; i < rule->step; ++i) command.push_back(argv[key.index + i]);
    for (size_t i = keys.back().index + rule->step; i < argv.size(); ++i)
      if (!EqualsIgnoreCase(argv[i], "NX") && !EqualsIgnoreCase(argv[i], "XX")) command.push_back(argv[i]);
  }
  return commands;
}

}  // namespace tessera::tools
