#include "server/durability/missing_database.h"

#include <fmt/format.h>

#include "protocol/args.h"
#include "protocol/number.h"

namespace tessera {

std::string MissingDatabaseText(int64_t database, int count) {
  return fmt::format(
      "database {} does not exist here: this comes from a Redis server configured to handle more than {} databases",
      database, count);
}

std::optional<std::string> MissingDatabase(std::span<const std::string_view> command, int count) {
  std::optional<std::string> missing;
  const auto look_at = [&](size_t index) {
    if (missing || index >= command.size()) return;
    const std::optional<int64_t> database = protocol::ParseInt64(command[index]);
    if (database && *database >= count)
      missing = fmt::format("{}; {}", MissingDatabaseText(*database, count), kRaiseDatabases);
  };
  // Most commands have another length, which is cheaper to see than their names.
  const size_t words = command.size();
  if (words == 2 && protocol::EqualsIgnoreCase(command[0], "SELECT")) {
    look_at(1);
  } else if ((words == 3 || words == 4) && protocol::EqualsIgnoreCase(command[0], "MOVE")) {
    look_at(2);
  } else if (words == 3 && protocol::EqualsIgnoreCase(command[0], "SWAPDB")) {
    look_at(1);
    look_at(2);
  } else if (words >= 5 && protocol::EqualsIgnoreCase(command[0], "COPY")) {
    for (size_t i = 3; i + 1 < words; ++i)
      if (protocol::EqualsIgnoreCase(command[i], "DB")) look_at(i + 1);
  }
  return missing;
}

}  // namespace tessera
