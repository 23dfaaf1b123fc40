#include "server/execution/slice_scheduler.h"

#include <memory>

#include "server/clients/blocking.h"
#include "server/execution/context.h"
#include "server/execution/execution_unit.h"
#include "server/net/event_loop.h"

namespace tessera {

bool MayBlock(const CommandContext& ctx) {
  return ctx.session.kind == SessionKind::kNormal && !ctx.services.unit.nested();
}

SliceScheduler::SliceScheduler(EventLoop& loop) : loop_(loop) {
  loop.AddBackgroundWork([this] { return !slices_.empty() && RunNext(); });
}

void SliceScheduler::Run(CommandContext& ctx, LongCommand command) {
  constexpr int kSlicesBetweenBusPolls = 10;
  bool done = command.RunSlice();
  for (int slices = 1; !done && !MayBlock(ctx); ++slices) {
    if (slices % kSlicesBetweenBusPolls == 0) loop_.ServeUrgent();
    done = command.RunSlice();
  }
  if (done) return command.Reply(ctx.reply);

  // The blocked session owns the command, which therefore ends when the client disconnects.
  const auto blocked = std::make_shared<LongCommand>(std::move(command));
  Blocking& blocking = ctx.services.blocking;
  blocking.Block(ctx.session, BlockKind::kExternal, 0, [blocked](Session& session, WakeReason reason) {
    if (reason == WakeReason::kReady) return blocked->Reply(session.reply);
    if (!ReplyIfForced(session, reason)) session.reply.Error(kTimeoutError);
  });
  Add([weak = std::weak_ptr(blocked), &blocking, &session = ctx.session] {
    const std::shared_ptr<LongCommand> pending = weak.lock();
    if (pending == nullptr) return false;
    if (!pending->RunSlice()) return true;
    blocking.Wake(session, WakeReason::kReady);
    return false;
  });
}

bool SliceScheduler::RunNext() {
  std::function<bool()> slice = std::move(slices_.front());
  slices_.pop_front();
  if (slice()) slices_.push_back(std::move(slice));
  return true;
}

}  // namespace tessera
