// Builds the reply to a large read on another thread, from copies of the values. Such copies share their data with
// the stored values, so they are cheap, and the reply shows the moment at which the command began.
#pragma once

#include <functional>
#include <memory>

#include "server/base/byte_budget.h"
#include "server/execution/context.h"

namespace tessera {

// It may use what it owns and the budget, and nothing else. It may also be destroyed on the other thread.
using LongRead = std::function<void(protocol::ReplyWriter&)>;

// Blocks the client until a worker has run `read`. If that is not possible, all clients wait, and only the cluster bus
// is served.
void RunLongRead(CommandContext& ctx, const std::shared_ptr<ByteBudget>& budget, LongRead read);

// Whether RunLongRead would serve other clients meanwhile.
bool MayReadOnWorker(const CommandContext& ctx);
// RunLongRead while all clients wait. Here `read` may use stored values.
void RunReadAside(CommandContext& ctx, ByteBudget& budget, LongRead read);

// Runs `work`, which uses `budget`, with SliceScheduler::RunAside.
void RunAsideWithBudget(CommandContext& ctx, ByteBudget& budget, const std::function<void()>& work);

}  // namespace tessera
