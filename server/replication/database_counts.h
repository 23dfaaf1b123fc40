// A replica and its primary compare their numbers of databases, long before a write shows that one lacks a database:
//
//   REPLCONF capa databases=16
//   +OK databases=32
//
// Other servers ignore the capability.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/number.h"
#include "server/records/log.h"

namespace tessera {

inline constexpr std::string_view kDatabasesPrefix = "databases=";

inline std::string DatabasesWord(int count) { return std::string(kDatabasesPrefix) + std::to_string(count); }

inline std::optional<int64_t> DatabasesIn(std::string_view word) {
  if (!word.starts_with(kDatabasesPrefix)) return std::nullopt;
  return protocol::ParseInt64(word.substr(kDatabasesPrefix.size()));
}

// A replica with more databases matters too, because a failover swaps the roles.
inline void CompareDatabases(std::string_view peer, std::optional<int64_t> of_peer, int own) {
  if (!of_peer || *of_peer == own) return;
  log::Warning(
      "{} has {} databases, and this server has {}. A replica stops at the first write to a database that it lacks. "
      "Set 'databases' and 'cluster-databases' alike on both",
      peer, *of_peer, own);
}

}  // namespace tessera
