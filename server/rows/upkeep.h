// Tells the commands of nodes, tools and health checks from those of applications.
#pragma once

namespace tessera {

class CommandTable;
struct CommandRow;

bool IsUpkeep(const CommandTable& commands, const CommandRow& row);

}  // namespace tessera
