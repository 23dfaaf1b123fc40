// HELP of every container of subcommands, rendered from its rows in the layout Redis clients know.
#pragma once

#include <string_view>

#include "server/rows/command.h"

namespace tessera {

void ReplyWithHelp(CommandContext& ctx);
// Refuses a subcommand whose number of arguments its arity lets pass but its grammar does not.
void RefuseSubcommandSyntax(CommandContext& ctx);

constexpr CommandRow HelpSubcommand(Group group, std::string_view since, uint32_t acl = 0,
                                    CommandHandler handler = ReplyWithHelp) {
  return {.name = "help",
          .arity = 2,
          .flags = kLoading | kStale,
          .acl = acl,
          .handler = handler,
          .group = group,
          .since = since,
          .complexity = "O(1)",
          .summary = "Lists the subcommands."};
}

}  // namespace tessera
