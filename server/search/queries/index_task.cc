#include "server/search/queries/index_task.h"

#include <string>
#include <utility>

#include "server/search/state.h"

namespace tessera::search {
namespace {

class IndexInput final : public TaskInput {
 public:
  IndexInput(Catalog& catalog, std::shared_ptr<LiveIndex> live) : catalog_(catalog), live_(std::move(live)) {}

  Error Prepare() override {
    if (live_->dropped || catalog_.BringUpToDate(*live_)) return Check();
    if (live_->scan_paused) return std::string(kScanPausedError);
    return {ErrorCode::kTryAgain, "The index is being built"};
  }
  Error Check() const override { return live_->dropped ? std::string(kDroppedError) : Error(); }

 private:
  Catalog& catalog_;
  const std::shared_ptr<LiveIndex> live_;
};

}  // namespace

void RunOnIndex(CommandContext& ctx, std::shared_ptr<LiveIndex> index, TimeLimit limit,
                std::shared_ptr<ByteBudget> budget, std::shared_ptr<SlicedTask> task) {
  auto input = std::make_unique<IndexInput>(StateOf(ctx.services).catalog, std::move(index));
  ctx.services.scheduler.Run(ctx, LongCommand(std::move(task), limit, std::move(budget), std::move(input)));
}

}  // namespace tessera::search
