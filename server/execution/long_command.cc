#include "server/search/queries/sliced_task.h"

#include <utility>

#include "server/clients/blocking.h"
#include "server/execution/execution_unit.h"
#include "server/net/event_loop.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

class RunningTask {
 public:
  RunningTask(Services& services, std::shared_ptr<LiveIndex> live, TimeLimit limit, std::shared_ptr<ByteBudget> budget,
              std::shared_ptr<SlicedTask> task)
      : catalog_(StateOf(services).catalog),
        live_(std::move(live)),
        budget_(std::move(budget)),
        task_(std::move(task)),
        deadline_us_(limit.timeout_ms == 0 ? INT64_MAX : MonotonicUs() + limit.timeout_ms * 1000),
        partial_(limit.partial) {}

  // Returns true when the task has ended.
  bool RunSlice() {
    if (!started_ && !live_->dropped) {
      if (!catalog_.BringUpToDate(*live_)) {
        if (live_->scan_paused) return Fail(kScanPausedError);
        if (MonotonicUs() < deadline_us_) return false;
        if (!partial_) return Fail(kTimeoutError);
        timed_out_ = true;
      }
      started_ = true;
    }
    if (live_->dropped) return Fail(kDroppedError);
    const bool ended = task_->Step(
        [this, end_us = MonotonicUs() + kSliceUs] { return budget_->exceeded() || MonotonicUs() >= end_us; });
    if (budget_->exceeded()) return Fail(budget_->error());
    if (ended) return true;
    if (stopped_ || MonotonicUs() < deadline_us_) return false;
    if (!partial_) return Fail(kTimeoutError);
    timed_out_ = stopped_ = true;
    task_->Stop();
    return false;
  }

  void Reply(protocol::ReplyWriter& reply) { error_.empty() ? task_->Reply(reply, timed_out_) : reply.Error(error_); }

 private:
  bool Fail(std::string_view error) {
    error_ = error;
    return true;
  }

  Catalog& catalog_;
  const std::shared_ptr<LiveIndex> live_;
  const std::shared_ptr<ByteBudget> budget_;
  const std::shared_ptr<SlicedTask> task_;  // it may refer to the index, so it is destroyed first
  const int64_t deadline_us_;
  const bool partial_;
  bool started_ = false, timed_out_ = false, stopped_ = false;
  std::string_view error_;
};

}  // namespace

bool MayBlock(const CommandContext& ctx) {
  return ctx.session.kind == SessionKind::kNormal && !ctx.services.unit.nested();
}

void RunInSlices(CommandContext& ctx, std::shared_ptr<LiveIndex> index, TimeLimit limit,
                 std::shared_ptr<ByteBudget> budget, std::shared_ptr<SlicedTask> task) {
  constexpr int kSlicesBetweenBusPolls = 10;
  const auto running =
      std::make_shared<RunningTask>(ctx.services, std::move(index), limit, std::move(budget), std::move(task));
  bool done = running->RunSlice();
  for (int slices = 1; !done && !MayBlock(ctx); ++slices) {
    if (slices % kSlicesBetweenBusPolls == 0) LoopOf(ctx.services).ServeUrgent();
    done = running->RunSlice();
  }
  if (done) return running->Reply(ctx.reply);

  // The blocked command owns the task, which therefore ends when the client leaves.
  Blocking& blocking = ctx.services.blocking;
  blocking.Block(ctx.session, BlockKind::kExternal, 0, [running](Session& session, WakeReason reason) {
    if (reason == WakeReason::kReady) return running->Reply(session.reply);
    if (!ReplyIfForced(session, reason)) session.reply.Error(kTimeoutError);
  });
  StateOf(ctx.services).queries.Add([weak = std::weak_ptr(running), &blocking, &session = ctx.session] {
    const std::shared_ptr<RunningTask> pending = weak.lock();
    if (pending == nullptr) return false;
    if (!pending->RunSlice()) return true;
    blocking.Wake(session, WakeReason::kReady);
    return false;
  });
}

}  // namespace tessera::search
