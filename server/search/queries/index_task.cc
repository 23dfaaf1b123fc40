#include "server/search/queries/index_task.h"

#include <optional>
#include <string>
#include <utility>

#include "server/search/error_codes.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

class IndexInput final : public TaskInput {
 public:
  IndexInput(const CommandContext& ctx, std::shared_ptr<LiveIndex> live, size_t fields_needed)
      : config_(ctx.config),
        catalog_(StateOf(ctx.services).catalog),
        keyspace_(ctx.keyspace),
        live_(std::move(live)),
        fields_needed_(fields_needed),
        earlier_writes_(live_->writes.pushed()) {}
  ~IndexInput() override { SetWaiting(false); }

  Error Prepare() override {
    catalog_.Refresh();
    if (live_->dropped) return Check();
    SetWaiting(false);
    if (NeedsScan()) {
      const Work scan = catalog_.indexer().KeepUp(*live_);
      if (NeedsScan()) return live_->scan_paused ? Error(std::string(kScanPausedError)) : Wait(scan, LacksFields());
    }
    const Work writes = catalog_.indexer().ApplyWrites(*live_);
    if (writes == Work::kNone || HasWaitedEnough()) return {};
    SetWaiting(true);
    return Wait(writes, /*timed=*/false);
  }
  Delay delay() const override { return delay_; }
  Error Check() const override { return live_->dropped ? std::string(kDroppedError) : Error(); }
  Error TimeoutError() const override { return WithErrorCode(config_, kTimeoutError); }

 private:
  bool LacksFields() const { return fields_needed_ > live_->complete_fields; }

  // With few keys, the new state is about as quick to get as the old one.
  bool NeedsScan() const {
    constexpr uint64_t kFewKeys = 1000;
    if (!live_->backfilling || fields_needed_ == 0) return false;
    return LacksFields() || (keyspace_.db(0).size() <= kFewKeys && !live_->scan_paused);
  }

  // Only an empty queue ensures that the query sees no half of a later transaction. But the queue of an overloaded
  // replica may never be empty.
  bool HasWaitedEnough() {
    constexpr int64_t kPatienceUs = 1'000'000;
    if (live_->writes.finished() < earlier_writes_) return false;
    if (!patience_) patience_.emplace(MonotonicUs(), kPatienceUs);
    return patience_->IsOver() && !catalog_.indexer().HasExpiredDocuments(*live_);
  }

  Error Wait(Work work, bool timed) {
    delay_ = {.awaits_worker = work == Work::kOnWorker, .timed = timed};
    return {ErrorCode::kTryAgain, "The index is being built"};
  }

  void SetWaiting(bool waiting) { live_->waiting_queries += int{waiting} - int{std::exchange(waiting_, waiting)}; }

  const config::Config& config_;
  Catalog& catalog_;
  store::Keyspace& keyspace_;
  const std::shared_ptr<LiveIndex> live_;
  const size_t fields_needed_;
  const uint64_t earlier_writes_;
  std::optional<Slice> patience_;
  bool waiting_ = false;
  Delay delay_;
};

class ReplyOnly final : public SlicedTask {
 public:
  explicit ReplyOnly(std::function<void(protocol::ReplyWriter&)> write) : write_(std::move(write)) {}
  bool Step(const Pause& /*pause*/) override { return true; }
  void Reply(protocol::ReplyWriter& reply, bool /*timed_out*/) override { write_(reply); }

 private:
  const std::function<void(protocol::ReplyWriter&)> write_;
};

}  // namespace

void RunOnIndex(CommandContext& ctx, std::shared_ptr<LiveIndex> index, TimeLimit limit,
                std::shared_ptr<ByteBudget> budget, std::shared_ptr<SlicedTask> task, size_t fields_needed) {
  auto input = std::make_unique<IndexInput>(ctx, std::move(index), fields_needed);
  ctx.services.scheduler.Run(ctx, LongCommand(std::move(task), limit, std::move(budget), std::move(input)));
}

void ReplyAfterEarlierWrites(CommandContext& ctx, std::shared_ptr<LiveIndex> index,
                             std::function<void(protocol::ReplyWriter&)> reply) {
  RunOnIndex(ctx, std::move(index), {}, std::make_shared<ByteBudget>(), std::make_shared<ReplyOnly>(std::move(reply)),
             /*fields_needed=*/0);
}

}  // namespace tessera::search
