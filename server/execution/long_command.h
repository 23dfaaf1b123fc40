// Runs a command's work on an index in slices, between the commands of other clients.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "server/base/byte_budget.h"
#include "server/execution/context.h"
#include "server/search/engine/pause.h"
#include "server/search/indexes/live_index.h"

namespace tessera::search {

inline constexpr std::string_view kTimeoutError = "Timeout limit was reached";
inline constexpr std::string_view kDroppedError = "The index was dropped or emptied while the command was running";

inline constexpr std::string_view kScanPausedError =
    "OOM The index is incomplete, because its scan has paused at maxmemory";

// The functions may be called in later loop iterations, after the handler has returned, so a task owns all that it
// needs. They must not change the keyspace.
class SlicedTask {
 public:
  virtual ~SlicedTask() = default;
  // Works until `pause` returns true. Returns true when the reply is ready.
  virtual bool Step(const Pause& pause) = 0;
  // The time is up, and partial results are wanted. The remaining steps only complete those.
  virtual void Stop() {}
  // Called once, unless the task fails or the client leaves.
  virtual void Reply(protocol::ReplyWriter& reply, bool timed_out) = 0;
};

struct TimeLimit {
  int64_t timeout_ms = 0;  // 0: none
  bool partial = false;    // a timeout gives the results so far instead of an error
};

// False inside MULTI or a script, and for a primary's commands.
bool MayBlock(const CommandContext& ctx);

// The task starts when the index agrees with the keys. A long task blocks its client. If the client cannot be blocked,
// the task runs to its end or its timeout at once, and the cluster bus is served between its slices. It fails as soon
// as `budget` is exceeded.
void RunInSlices(CommandContext& ctx, std::shared_ptr<LiveIndex> index, TimeLimit limit,
                 std::shared_ptr<ByteBudget> budget, std::shared_ptr<SlicedTask> task);

}  // namespace tessera::search
