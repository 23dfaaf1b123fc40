// Runs a LabelQuery on this node or, in a cluster, on every shard (server/cluster/shards/query.h).
//
//   TS._SHARD PART ENVELOPE command arguments...  ->  [CLAIM, series...]
//
// A series is [key, [name, value ...], packed times, packed values].
#include <algorithm>
#include <cstring>
#include <memory>
#include <utility>

#include "server/clients/clients.h"
#include "server/cluster/shards/query.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/offload/query_allowance.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/offload/staged_reply.h"
#include "server/execution/server_state.h"
#include "server/replication/replication.h"
#include "server/store/background_free.h"
#include "server/threads/workers.h"
#include "server/types/time_series/selection.h"

namespace tessera::time_series {
namespace {

constexpr std::string_view kPartForm = "PART";
constexpr std::string_view kNoCopyYet = "TRYAGAIN TSDB: this replica has not received its primary's data yet";

// For the parsed query, where each value of a list becomes a string. Returns false after an error reply.
bool HoldArguments(CommandContext& ctx, RequestBudget& budget) {
  for (const std::string_view argument : ctx.argv)
    budget.Take(argument.size() +
                (1 + static_cast<size_t>(std::ranges::count(argument, ','))) * 2 * sizeof(std::string));
  return budget.Check(ctx.reply);
}

template <typename T>
std::string_view Packed(const std::vector<T>& numbers) {
  return {reinterpret_cast<const char*>(numbers.data()), numbers.size() * sizeof(T)};
}

template <typename T>
std::vector<T> Unpacked(std::string_view bytes) {
  std::vector<T> numbers(bytes.size() / sizeof(T));
  if (!numbers.empty()) std::memcpy(numbers.data(), bytes.data(), numbers.size() * sizeof(T));
  return numbers;
}

void WriteSeries(protocol::ReplyWriter& reply, const Found& found) {
  for (const auto& [key, series] : found) {
    reply.Array(4);
    reply.Bulk(key);
    reply.Array(static_cast<int64_t>(2 * series.labels.size()));
    for (const auto& [name, value] : series.labels) {
      reply.Bulk(name);
      reply.Bulk(value);
    }
    reply.Bulk(Packed(series.rows.times));
    reply.Bulk(Packed(series.rows.values));
  }
}

// The work of one node: it selects series in slices, and reads many of them on a worker.
class LocalQuery final : public SlicedTask {
 public:
  enum class Form : uint8_t { kWhole, kPart };

  LocalQuery(const CommandContext& ctx, LabelQuery query, ByteBudget& budget, Form form, shards::ShardPart part)
      : services_(ctx.services),
        query_(std::move(query)),
        budget_(budget),
        form_(form),
        part_(std::move(part)),
        selection_(ctx, query_, form == Form::kPart ? &part_ : nullptr, budget),
        staged_(ctx.reply.version()) {}

  static void Run(CommandContext& ctx, LabelQuery query, const std::shared_ptr<RequestBudget>& budget,
                  Form form = Form::kWhole, const shards::ShardPart& part = {}) {
    ctx.services.commits.ShowOtherKey();
    const auto task = std::make_shared<LocalQuery>(ctx, std::move(query), *budget, form, part);
    const bool at_once = form == Form::kPart && part.at_once();
    // An invalidation must not overtake the reply.
    const bool may_pause = MayBlock(ctx) && ctx.session.tracking == nullptr;
    if (at_once || !may_pause || ctx.services.scheduler.workers().count() == 0) return task->RunAtOnce(ctx);
    ctx.services.scheduler.Run(ctx, LongCommand(task, {}, budget));
  }

  bool Step(const Pause& pause) override {
    if (!collecting_.done()) {
      if (std::exchange(has_begun_, true) && form_ == Form::kWhole) CheckHasAllKeys();
      if (!collecting_.Run(pause) || selection_.is_large()) return false;
    }
    if (!series_count_) Read();
    return true;
  }
  bool PrepareWorkerStep() override {
    if (!collecting_.done() || series_count_) return false;
    memory_bound_.emplace(services_);
    return true;
  }
  void StepOnWorker(const Pause& /*pause*/) override { Read(); }

  void Reply(protocol::ReplyWriter& reply, bool /*timed_out*/) override {
    if (memory_bound_) services_.offloads.MeasureMemory();
    if (form_ == Form::kPart && !part_.BeginReply(reply, *series_count_)) return;
    reply.Splice(staged_.writer());
  }

 private:
  void RunAtOnce(CommandContext& ctx) {
    while (collecting_.Next()) services_.scheduler.KeepAlive();
    selection_.is_large() ? RunAsideWithBudget(ctx, budget_, [this] { Read(); }) : Read();
    budget_.exceeded() ? ctx.reply.Error(budget_.error()) : Reply(ctx.reply, /*timed_out=*/false);
  }

  void CheckHasAllKeys() {
    const bool is_incomplete = services_.server_state.is_loading() && !services_.replication.loads_aside();
    if (is_incomplete || services_.shards.AwaitsFirstCopy()) budget_.Fail(kNoCopyYet);
    if (!services_.shards.HasAllKeys()) budget_.Fail(shards::kSlotsMovedError);
  }

  void Read() {
    const Found found = selection_.Read();
    series_count_ = found.size();
    if (budget_.exceeded()) return;
    form_ == Form::kWhole ? query_.Reply(staged_.writer(), found, budget_).RunToEnd()
                          : WriteSeries(staged_.writer(), found);
  }

  Services& services_;
  const LabelQuery query_;
  ByteBudget& budget_;
  const Form form_;
  const shards::ShardPart part_;
  std::optional<QueryMemoryBound> memory_bound_;
  Selection selection_;
  Resumable collecting_ = selection_.Collect();
  bool has_begun_ = false;
  std::optional<size_t> series_count_;  // after Read
  StagedReply staged_;
};

// Clients of time series expect these forms.
std::string TextOf(const Error& error) {
  if (error.code() == ErrorCode::kOther) return error.text();
  if (error.code() == ErrorCode::kCannotBlock)
    return "ERR TSDB: a query over several shards cannot run inside MULTI or a script";
  return "TRYAGAIN TSDB: a shard did not answer the query: " + std::string(shards::ReasonOf(error));
}

class SeriesMerge final : public shards::Merge {
 public:
  SeriesMerge(const CommandContext& ctx, LabelQuery query, std::shared_ptr<RequestBudget> budget)
      : keyspace_(ctx.keyspace),
        access_(ctx),
        query_(std::move(query)),
        budget_(std::move(budget)),
        staged_(ctx.reply.version()) {
    staged_.CountIn(ctx.services.clients.buffer_bytes());
  }
  ~SeriesMerge() override { DropAttempt(); }

  Error Begin(shards::ShardTask& /*task*/) override {
    DropAttempt();
    return {};
  }

  bool Add(std::span<protocol::Reply> results, bool /*moving*/) override {
    size_t bytes = 0;
    for (const protocol::Reply& entry : results) {
      if (entry.elements.size() != kSeriesElements) return false;
      bytes += BytesOf(entry);
    }
    budget_->Take(bytes);
    attempt_.parts.push_back(results);
    attempt_.series += results.size();
    attempt_.bytes += bytes;
    return true;
  }
  void Keep(std::vector<shards::Response>& responses) override { attempt_.responses.push_back(std::move(responses)); }
  void OnComplete(const Error& /*missing*/) override { finishing_ = Finish(); }
  bool FinishSome() override { return !budget_->exceeded() && finishing_.Next(); }

  void Reply(protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
    outcome.error ? reply.Error(TextOf(outcome.error)) : reply.Splice(staged_.writer());
  }

 private:
  enum Element : uint8_t { kKey, kLabels, kTimes, kValues, kSeriesElements };
  struct Attempt {
    std::vector<std::vector<shards::Response>> responses;
    std::vector<std::span<protocol::Reply>> parts;
    size_t series = 0, bytes = 0;
    Found found;
  };

  static size_t BytesOf(const protocol::Reply& entry) {
    size_t bytes = entry.text.size();
    for (const protocol::Reply& element : entry.elements) bytes += sizeof element + BytesOf(element);
    return bytes;
  }

  void DropAttempt() {
    finishing_ = {};
    store::FreeInBackground(keyspace_, attempt_, attempt_.series, attempt_.bytes);
    attempt_ = {};
  }

  Resumable Finish() {
    for (const std::span<protocol::Reply> part : attempt_.parts) {
      for (protocol::Reply& entry : part) {
        Decode(entry);
        co_yield {};
      }
    }
    for (Resumable reply = query_.Reply(staged_.writer(), attempt_.found, *budget_); reply.Next();) co_yield {};
  }

  // Frees the entry. A series that two nodes report is kept once, by its key.
  void Decode(protocol::Reply& entry) {
    budget_->Return(BytesOf(entry));
    const std::vector<protocol::Reply> elements = std::move(entry.elements);
    const std::string &key = elements[kKey].text, &times = elements[kTimes].text, &values = elements[kValues].text;
    if (!access_.Allows(key)) return query_.OnDeniedKey(*budget_);
    const size_t width = std::max<size_t>(1, query_.range.aggregators.size());
    FoundSeries series = {.rows = {width, Unpacked<int64_t>(times), Unpacked<double>(values)}};
    if (series.rows.values.size() != series.rows.size() * width)
      return budget_->Fail("TRYAGAIN TSDB: a shard's reply is not valid");
    const std::vector<protocol::Reply>& labels = elements[kLabels].elements;
    for (size_t i = 0; i + 1 < labels.size(); i += 2) series.labels.emplace_back(labels[i].text, labels[i + 1].text);
    if (budget_->Take(query_.BytesOf(key, series.labels) + times.size() + values.size()))
      attempt_.found.emplace(key, std::move(series));
  }

  store::Keyspace& keyspace_;
  const KeyAccess access_;
  const LabelQuery query_;
  const std::shared_ptr<RequestBudget> budget_;
  Attempt attempt_;
  StagedReply staged_;
  Resumable finishing_;
};

void QueryAllShards(CommandContext& ctx, LabelQuery query, const std::shared_ptr<RequestBudget>& budget) {
  constexpr int64_t kTimeoutMs = 10'000;
  shards::ShardTask task = {.name = {"TS._SHARD", std::string(kPartForm)},
                            .arguments = {ctx.argv.begin(), ctx.argv.end()},
                            .db = ctx.session.db,
                            .timeout_ms = kTimeoutMs,
                            .all_keys = true,  // see LabelQuery::OnDeniedKey
                            .budget = budget,
                            .isolated = true};
  task.arguments[0] = ctx.row.name;
  const auto merge = std::make_shared<SeriesMerge>(ctx, std::move(query), budget);
  shards::AskShards(ctx, std::move(task), merge, [merge](protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
    merge->Reply(reply, outcome);
  });
}

}  // namespace

void QueryByLabel(CommandContext& ctx) {
  const auto budget = std::make_shared<RequestBudget>(ctx);
  if (!HoldArguments(ctx, *budget)) return;
  protocol::ArgReader args(ctx.argv);
  LabelQuery query = LabelQuery::Parse(ctx.row.name, args);
  if (!args.ok()) return ctx.reply.Error(args.error());
  if (!ctx.services.shards.HasAllKeys()) return QueryAllShards(ctx, std::move(query), budget);
  if (ctx.services.shards.AwaitsFirstCopy()) return ctx.reply.Error(kNoCopyYet);
  LocalQuery::Run(ctx, std::move(query), budget);
}

void QueryShard(CommandContext& ctx) {
  const size_t command = 2 + shards::Envelope::kArguments;
  if (ctx.argv[1] != kPartForm || command >= ctx.argv.size()) return ctx.reply.Error(kSyntaxError);
  shards::ShardPart part;
  if (const Error error = part.Begin(ctx.services.shards, shards::Envelope::Parse(ctx.argv.subspan(2))))
    return ctx.reply.Error(error.text());
  const auto budget = std::make_shared<RequestBudget>(ctx);
  if (!HoldArguments(ctx, *budget)) return;
  protocol::ArgReader args(ctx.argv, command + 1);
  LabelQuery query = LabelQuery::Parse(ctx.argv[command], args);
  if (!args.ok()) return ctx.reply.Error(args.error());
  LocalQuery::Run(ctx, std::move(query), budget, LocalQuery::Form::kPart, part);
}

}  // namespace tessera::time_series
