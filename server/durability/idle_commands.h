// The replay of commands that an idle server has logged beside another one (persistence/aof/aof_idle.h).
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "server/store/keyspace.h"

namespace tessera {

// Returns `command` without the key, fields or members that had not expired at `logged_ms`. Returns nothing if no part
// of it is to be replayed.
std::vector<std::string_view> WithoutRenewed(std::span<const std::string_view> command, const store::Database& db,
                                             int64_t logged_ms);

}  // namespace tessera
