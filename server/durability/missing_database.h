// Commands from a server that has more databases than this one. A command for a database that does not exist here must
// not run in another. So replication and loading stop at such a command.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tessera {

inline constexpr std::string_view kRaiseDatabases = "raise 'databases'";
std::string MissingDatabaseText(int64_t database, int count);
// Why `command` cannot be executed with databases 0 to `count` - 1, and what to do; nothing when it names none beyond.
std::optional<std::string> MissingDatabase(std::span<const std::string_view> command, int count);

}  // namespace tessera
