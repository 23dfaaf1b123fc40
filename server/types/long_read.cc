#include "server/types/long_read.h"

#include <utility>

#include "server/execution/eviction.h"
#include "server/execution/slice_scheduler.h"
#include "server/memory/memory_meter.h"
#include "server/memory/query_memory.h"
#include "server/threads/workers.h"

namespace tessera {
namespace {

class LongReadTask final : public SlicedTask {
 public:
  LongReadTask(LongRead read, int version) : read_(std::move(read)), writer_(&buffer_, version) {}

  void Read() {
    if (read_) std::exchange(read_, nullptr)(writer_);
  }
  bool Step(const Pause& /*pause*/) override {
    Read();
    return true;
  }
  bool PrepareWorkerStep() override { return read_ != nullptr; }
  void StepOnWorker(const Pause& /*pause*/) override { Read(); }
  void Reply(protocol::ReplyWriter& reply, bool /*timed_out*/) override { reply.Splice(writer_); }

 private:
  LongRead read_;
  protocol::OutputBuffer buffer_;
  protocol::ReplyWriter writer_;
};

}  // namespace

bool MayReadOnWorker(const CommandContext& ctx) {
  // An invalidation must not overtake the reply.
  if (!MayBlock(ctx) || ctx.session.tracking != nullptr || ctx.services.scheduler.workers().count() == 0) return false;
  // A worker's memory beyond its budget counts as data, so near the limit other clients would evict keys for it.
  const uint64_t limit = ctx.services.eviction.limit();
  return limit == 0 || ctx.services.memory.Estimate() + ctx.services.queries.limit() <= limit;
}

void RunLongRead(CommandContext& ctx, const std::shared_ptr<ByteBudget>& budget, LongRead read) {
  if (!MayReadOnWorker(ctx)) return RunReadAside(ctx, *budget, std::move(read));
  const auto task = std::make_shared<LongReadTask>(std::move(read), ctx.reply.version());
  ctx.services.scheduler.Run(ctx, LongCommand(task, {}, budget));
}

void RunReadAside(CommandContext& ctx, ByteBudget& budget, LongRead read) {
  LongReadTask task(std::move(read), ctx.reply.version());
  RunAsideWithBudget(ctx, budget, [&] { task.Read(); });
  task.Reply(ctx.reply, false);
}

void RunAsideWithBudget(CommandContext& ctx, ByteBudget& budget, const std::function<void()>& work) {
  budget.Detach();
  ctx.services.scheduler.RunAside(work);
  budget.Attach();
}

}  // namespace tessera
