// The commands with which `tessera-cluster copy` writes to its target (docs/internals/copy.md).
#pragma once

#include <span>

#include "server/execution/context.h"

namespace tessera {

std::span<const CommandRow> CopyTargetCommands();

// Call it before a slot arrives key by key. This node may still have a position from an earlier time as its owner.
void ForgetCopyPosition(CommandContext& ctx, uint16_t slot);

}  // namespace tessera
