// The FT.* commands, by file. type.cc lists them.
#pragma once

#include <span>
#include <string_view>

#include "server/rows/command.h"
#include "server/search/commands/syntax.h"
#include "server/search/indexes/catalog.h"
#include "server/search/queries/profiling.h"

namespace tessera::search {

inline constexpr std::string_view kUnknownIndex = "Unknown index name";

// The definition of a command without keys.
constexpr CommandRow SearchCommand(std::string_view name, int arity, uint64_t flags, CommandHandler handler,
                                   std::span<const ArgSpec> arguments, std::string_view summary,
                                   std::string_view complexity = "O(1)") {
  return {.name = name,
          .arity = arity,
          .flags = flags,
          .handler = handler,
          .group = Group::kModule,
          .since = "8.0.0",
          .complexity = complexity,
          .summary = summary,
          .args = arguments};
}

// Adds an ACL category that the command's flags do not imply.
constexpr CommandRow InCategory(AclCategory category, CommandRow command) {
  command.acl |= category;
  return command;
}

std::span<const CommandRow> DefinitionCommands();
std::span<const CommandRow> InfoCommands();
std::span<const CommandRow> TagValuesCommands();
std::span<const CommandRow> DocumentCommands();
std::span<const CommandRow> QueryCommands();
std::span<const CommandRow> AggregateCommands();
std::span<const CommandRow> HybridCommands();
std::span<const CommandRow> SpellingCommands();
std::span<const CommandRow> DebugCommands();
std::span<const CommandRow> ShardCommands();

// FT.PROFILE index AGGREGATE. `arguments` start with the query string.
void ProfileAggregate(CommandContext& ctx, Arguments arguments, Profiling profiling);
// FT.PROFILE index HYBRID. `arguments` start with SEARCH.
void ProfileHybrid(CommandContext& ctx, Arguments arguments, Profiling profiling);

}  // namespace tessera::search
