// The definitions of the commands of sentinel-port, and the commands that describe them: HELP and COMMAND.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/frontend/group/sentinel_commands.h"

namespace tessera::sentinel {

enum CommandTrait : uint8_t { kBeforeLogin = 1, kWhileListening = 2, kNamesGroup = 4 };

struct Command {
  std::string_view name, subcommand;
  int arity;  // negative = at least
  void (*handler)(Context&);
  uint8_t traits = 0;
  std::string_view summary = {};  // for HELP
};

// In sentinel_commands.cc. The definitions of one name are next to each other.
std::span<const Command> Commands();

void Help(Context& ctx);
void CommandInfo(Context& ctx);
void CommandDocs(Context& ctx);
void CommandCount(Context& ctx);
void CommandList(Context& ctx);

}  // namespace tessera::sentinel
