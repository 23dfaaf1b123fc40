#include "server/rows/upkeep.h"

#include <algorithm>

#include "server/rows/command_table.h"

namespace tessera {

bool IsUpkeep(const CommandTable& commands, const CommandRow& row) {
  if (row.has(kForNodes | kSystemCommand | kMovesSlots)) return commands.FullName(row) != "debug";
  if (row.group != Group::kCluster && row.group != Group::kServer && row.group != Group::kConnection) return false;
  constexpr std::string_view kUpkeep[] = {
      "ping", "info", "role", "psync", "sync", "latency|report", "memory|prefixes", "config|get"};
  constexpr std::string_view kOfClusterClients[] = {"cluster|slots", "cluster|shards", "asking", "readonly",
                                                    "readwrite"};
  const std::string name = commands.FullName(row);
  if (row.group == Group::kCluster) return std::ranges::count(kOfClusterClients, name) == 0;
  return std::ranges::count(kUpkeep, name) != 0;
}

}  // namespace tessera
