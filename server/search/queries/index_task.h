// Runs a command's work on an index as a LongCommand.
#pragma once

#include <memory>
#include <string_view>

#include "server/execution/context.h"
#include "server/execution/slice_scheduler.h"
#include "server/search/indexes/live_index.h"

namespace tessera::search {

inline constexpr std::string_view kDroppedError = "The index was dropped or emptied while the command was running";
inline constexpr std::string_view kScanPausedError =
    "OOM The index is incomplete, because its scan has paused at maxmemory";

// The task starts when the index agrees with the keys, and fails if the index is dropped. The index outlives the task.
void RunOnIndex(CommandContext& ctx, std::shared_ptr<LiveIndex> index, TimeLimit limit,
                std::shared_ptr<ByteBudget> budget, std::shared_ptr<SlicedTask> task);

}  // namespace tessera::search
