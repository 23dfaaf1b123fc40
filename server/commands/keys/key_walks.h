// KEYS and SCAN on this node's keys. A long walk runs in slices between other commands.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/execution/context.h"

namespace tessera {

// The reply shows the moment at which the walk began.
void ReplyWithAllKeys(CommandContext& ctx, std::string_view pattern);

void ReplyWithScannedKeys(CommandContext& ctx, uint64_t cursor, uint64_t count, std::string_view pattern,
                          std::optional<std::string_view> type);

}  // namespace tessera
