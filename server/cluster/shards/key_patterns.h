// A user's permissions for keys, in a form that can be sent to nodes that may not know the user.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/execution/context.h"

namespace tessera::shards {

enum class KeyUse : uint8_t { kRead, kDelete };

// The glob patterns of the keys in database `db` that the client's user may use with its running command.
std::vector<std::string> PermittedPatterns(const CommandContext& ctx, KeyUse use, int db = 0);

}  // namespace tessera::shards
