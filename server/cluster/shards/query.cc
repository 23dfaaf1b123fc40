#include "server/cluster/shards/query.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "cluster/core.h"
#include "server/base/clock.h"
#include "server/cluster/shards/key_patterns.h"
#include "server/cluster/shards/next_iteration.h"
#include "server/cluster/shards/part.h"
#include "server/cluster/shards/transaction_pause.h"
#include "server/cluster/shards/wire.h"
#include "server/config/config.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/reply_later.h"

namespace tessera::shards {
namespace {

namespace coverage = cluster::coverage;

// How long a query starts again and again while slots or definitions are changing.
constexpr int64_t kSettleMs = 5000;
constexpr int kSlicedAttempts = 2, kRetryDelayMsMax = 50;
constexpr int64_t kMergeSliceUs = 1000;

class Query final : public Call {
 public:
  Query(Shards& shards, ShardTask task, std::vector<std::string> patterns, std::shared_ptr<Merge> merge,
        std::function<void(Outcome)> done)
      : shards_(shards),
        core_(shards.core()),
        task_(std::move(task)),
        patterns_(std::move(patterns)),
        merge_(std::move(merge)),
        done_(std::move(done)) {
    After(0, &Query::AskOwners);  // nothing may wake the client while its handler runs
  }

 private:
  void After(int64_t delay_ms, void (Query::*step)()) {
    timer_ = shards_.loop().After(delay_ms, [this, step] { (this->*step)(); });
  }

  bool Timed(const auto& merge_step) {
    const int64_t begin_us = MonotonicUs();
    const bool result = merge_step();
    merge_us_ += MonotonicUs() - begin_us;
    return result;
  }

  Command CommandFor(const coverage::Scope& scope, bool unpaused = false) const {
    Command command = task_.name;
    Envelope{scope, patterns_, attempts_ > kSlicedAttempts + (needs_pause_ ? 1 : 0), unpaused}.AppendTo(command);
    command.insert(command.end(), task_.arguments.begin(), task_.arguments.end());
    return command;
  }

  Request RequestTo(const cluster::NodeId& node, std::vector<Command> commands) const {
    return {node, std::move(commands), task_.db, task_.timeout_ms, task_.budget};
  }

  std::vector<Command> CommandsForOwner(const cluster::NodeId& owner) const {
    const bool unpaused = task_.isolated && !(pause_ && pause_->Covers(owner));
    return {CommandFor({coverage::Scope::Kind::kStable}, unpaused),
            CommandFor({coverage::Scope::Kind::kMigrating}, unpaused)};
  }

  void PauseAndAskOwners() {
    pause_.emplace(shards_, task_.db, kSettleMs, [this] { AskOwners(); });
  }

  void AskOwners() {
    ++attempts_;
    outcome_ = {};
    unsettled_ = {};
    held_.emplace(*task_.budget);
    if (Error error = merge_->Begin(task_)) return End(std::move(error));
    if (!core_.ok() && !task_.allow_partial) return End({ErrorCode::kUnavailable, "CLUSTERDOWN The cluster is down"});
    attempt_.emplace(core_);
    std::vector<Request> requests;
    for (const cluster::NodeId& owner : attempt_->owners())
      requests.push_back(RequestTo(owner, CommandsForOwner(owner)));
    call_ = shards_.Send(std::move(requests), [this](std::vector<Response> responses) { OnOwners(responses); });
  }

  void OnOwners(std::vector<Response>& responses) {
    for (Response& response : responses) Take(response, /*of_owner=*/true);
    merge_->Keep(responses);
    if (!attempt_->IsExact()) NoteSlotsMoved();
    std::vector<Request> requests;
    for (const auto& [target, scope] : attempt_->imports()) {
      if (core_.Find(target.view()) == nullptr) NoteSlotsMoved();
      requests.push_back(RequestTo(target, {CommandFor(scope)}));
    }
    if (outcome_.error || unsettled_ || requests.empty()) return Conclude();
    call_ = shards_.Send(std::move(requests), [this](std::vector<Response> of_targets) {
      for (Response& response : of_targets) Take(response, /*of_owner=*/false);
      merge_->Keep(of_targets);
      Conclude();
    });
  }

  void Take(Response& response, bool of_owner) {
    if (response.error) return NoteError(response.node, std::move(response.error));
    for (size_t i = 0; i < response.replies.size(); ++i) {
      const std::span<protocol::Reply> elements = response.replies[i].elements;
      const std::optional<coverage::Claim> claim = ParseClaim(elements);
      const auto add = [&] { return merge_->Add(elements.subspan(kClaimElements), !of_owner || i > 0); };
      if (!claim || !Timed(add))
        return NoteError(response.node, shards_.Unavailable(response.node, "its reply is not valid"));
      if (of_owner) attempt_->Add(*claim);
    }
  }

  void NoteError(const cluster::NodeId& id, Error error) {
    if (error.code() == ErrorCode::kTryAgain) {
      if (error.text() == kTransactionsError)
        needs_pause_ = true;
      else
        merge_->OnNotReady(id);
      unsettled_ = std::move(error);
    } else if (error.code() == ErrorCode::kUnavailable && task_.allow_partial) {
      if (const cluster::NodeView* node = core_.Find(id.view())) attempt_->Excuse(node->slots);
      outcome_.missing = std::move(error);
    } else if (!outcome_.error) {
      outcome_.error = std::move(error);
    }
  }

  void NoteSlotsMoved() {
    if (!unsettled_) unsettled_ = {ErrorCode::kTryAgain, std::string(kSlotsMovedError)};
  }

  void Conclude() {
    pause_.reset();
    if (outcome_.error || task_.budget->exceeded()) return End(outcome_.error);
    if (!unsettled_) {
      merge_->OnComplete(outcome_.missing);
      return FinishMerge();
    }
    // The time counts from here, because the first attempt of a long task may take more than all of it.
    const int64_t now_ms = shards_.loop().now().mono_ms();
    if (!give_up_ms_) give_up_ms_ = now_ms + kSettleMs;
    if (now_ms >= *give_up_ms_) return End(unsettled_);
    After(std::min(attempts_, kRetryDelayMsMax), needs_pause_ ? &Query::PauseAndAskOwners : &Query::AskOwners);
  }

  void FinishMerge() {
    const int64_t end_us = MonotonicUs() + kMergeSliceUs;
    while (Timed([this] { return merge_->FinishSome(); })) {
      if (MonotonicUs() < end_us) continue;
      timer_ = std::make_unique<NextIteration>(shards_.loop(), [this] { FinishMerge(); });
      return;
    }
    End({});
  }

  // May destroy this object.
  void End(Error error) {
    pause_.reset();
    outcome_.error = task_.budget->exceeded() ? Error(std::string(task_.budget->error())) : std::move(error);
    outcome_.merge_us = merge_us_;
    std::exchange(done_, nullptr)(std::move(outcome_));
  }

  Shards& shards_;
  const cluster::Core& core_;
  ShardTask task_;
  const std::vector<std::string> patterns_;
  const std::shared_ptr<Merge> merge_;
  std::function<void(Outcome)> done_;
  int attempts_ = 0;
  int64_t merge_us_ = 0;
  bool needs_pause_ = false;
  std::optional<int64_t> give_up_ms_;

  // ---- of the current attempt
  std::optional<coverage::Attempt> attempt_;
  std::optional<TransactionPause> pause_;
  std::optional<ByteBudget::Scope> held_;
  Outcome outcome_;
  Error unsettled_;  // why the attempt must be repeated
  std::unique_ptr<Call> call_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

Error WhyNotNow(const CommandContext& ctx) {
  if (MayBlock(ctx)) return {};
  if (ctx.services.shards.core().ComparesWithReplicas())
    return {ErrorCode::kTryAgain, "TRYAGAIN This node has restarted, and a replica may have more data"};
  return {ErrorCode::kCannotBlock, "ERR A query that needs other shards cannot run inside MULTI or a script"};
}

}  // namespace

std::unique_ptr<Call> StartQuery(const CommandContext& ctx, ShardTask task, std::shared_ptr<Merge> merge,
                                 std::function<void(Outcome)> done) {
  std::vector<std::string> patterns = {"*"};
  if (!task.all_keys) patterns = PermittedPatterns(ctx, KeyUse::kRead, task.db);
  task.isolated &= !task.allow_partial && ctx.config.proxy_atomic_multi_key && !ctx.session.has_locked_all_keys;
  return std::make_unique<Query>(ctx.services.shards, std::move(task), std::move(patterns), std::move(merge),
                                 std::move(done));
}

void AskShards(CommandContext& ctx, ShardTask task, std::shared_ptr<Merge> merge,
               std::function<void(protocol::ReplyWriter&, const Outcome&)> reply) {
  if (Error error = WhyNotNow(ctx)) return reply(ctx.reply, {.error = std::move(error)});
  // The blocked client owns the query, which therefore ends when the client leaves.
  const auto query = std::make_shared<std::unique_ptr<Call>>();
  const auto done = [pending = Defer(ctx, query), reply = std::move(reply)](const Outcome& outcome) {
    pending.AddWork(outcome.merge_us);
    pending.Finish([&](protocol::ReplyWriter& out) { reply(out, outcome); });
  };
  *query = StartQuery(ctx, std::move(task), std::move(merge), done);
}

}  // namespace tessera::shards
