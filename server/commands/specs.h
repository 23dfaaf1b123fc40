// Specifications of keys and arguments, hints and definitions that commands of several families have in common.
#pragma once

#include <string_view>

#include "server/rows/command.h"

namespace tessera {

// ---- one key, the first argument
inline constexpr KeySpec kReadsKey[] = {{.flags = kKeyRO | kKeyAccess, .index = 1}};
inline constexpr KeySpec kLooksKey[] = {{.flags = kKeyRO, .index = 1}};  // at what it is, not at its data
inline constexpr KeySpec kUpdatesKey[] = {{.flags = kKeyRW | kKeyUpdate, .index = 1}};
inline constexpr KeySpec kReadsAndUpdatesKey[] = {{.flags = kKeyRW | kKeyAccess | kKeyUpdate, .index = 1}};
inline constexpr KeySpec kInsertsIn[] = {{.flags = kKeyRW | kKeyInsert, .index = 1}};
inline constexpr KeySpec kDeletesIn[] = {{.flags = kKeyRW | kKeyDelete, .index = 1}};
inline constexpr KeySpec kPopsFrom[] = {{.flags = kKeyRW | kKeyAccess | kKeyDelete, .index = 1}};

inline constexpr ArgSpec kOneKey[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0}};
inline constexpr ArgSpec kSomeKeys[] = {{.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0}};
inline constexpr ArgSpec kKeyAndMembers[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                             {.name = "member", .flags = kMultiple}};

inline constexpr std::string_view kNondeterministic[] = {"nondeterministic_output"};
inline constexpr std::string_view kUnordered[] = {"nondeterministic_output_order"};

// A command that only holds subcommands.
constexpr CommandRow ContainerCommand(std::string_view name, Group group, std::string_view since,
                                      std::string_view summary, std::span<const CommandRow> subcommands) {
  return {.name = name,
          .arity = -2,
          .group = group,
          .since = since,
          .complexity = "Depends on the subcommand.",
          .summary = summary,
          .subcommands = subcommands};
}

// A subcommand for administrators. It also runs while the node is loading or stale, but never in a script.
constexpr CommandRow AdminSubcommand(std::string_view name, int arity, CommandHandler handler, std::string_view since,
                                     std::string_view complexity, std::string_view summary,
                                     std::span<const ArgSpec> args = {}, std::span<const std::string_view> tips = {},
                                     std::span<const HistoryEntry> history = {}) {
  return {.name = name,
          .arity = arity,
          .flags = kAdmin | kNoScript | kLoading | kStale,
          .handler = handler,
          .group = Group::kServer,
          .since = since,
          .complexity = complexity,
          .summary = summary,
          .args = args,
          .tips = tips,
          .history = history};
}

}  // namespace tessera
