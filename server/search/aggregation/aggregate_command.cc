// FT.AGGREGATE and FT.CURSOR. In a cluster the shards send a row for each match, and the node that was asked runs the
// steps.
#include <algorithm>
#include <cmath>
#include <utility>

#include "server/acl/user.h"
#include "server/search/aggregation/rows.h"
#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/engine/explain.h"
#include "server/search/queries/search_request.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

using aggregate::Pipeline;
using aggregate::Row;
using aggregate::Value;

// One FT.AGGREGATE command, from its arguments to its reply.
class Aggregation : public HitConsumer {
 public:
  Aggregation(CommandContext& ctx, std::shared_ptr<LiveIndex> index)
      : keyspace_(ctx.keyspace),
        cursors_(StateOf(ctx.services).cursors),
        index_(std::move(index)),
        request_(DefaultQueryRequest(ctx)) {}

  // `arguments` start with the query string. Replies with an error and returns false if they are not valid.
  bool Parse(CommandContext& ctx, Arguments arguments) {
    protocol::ArgReader args(arguments, 1);
    aggregate::Steps steps;
    request_.scores = false;
    while (args.HasNext()) {
      if (args.Check("ADDSCORES")) {
        request_.scores = true;
      } else if (args.Check("WITHCURSOR")) {
        cursor_ = CursorOptions{.index = index_->schema().name, .user = ctx.session.user->name()};
        cursor_->Parse(args);
      } else if (args.Check("WITHCOUNT") || args.Check("WITHOUTCOUNT")) {
        // The total is always exact.
      } else if (!steps.ParseNext(args) && !ReadQueryArgument(args, request_)) {
        args.Fail("Unknown argument `" + std::string(args.Peek()) + "` at position " + std::to_string(args.index()));
      }
    }
    if (args.ok()) args.Fail(ParseQuery(arguments[0], index_->schema(), request_.query));
    if (args.ok()) {
      Pipeline::Source source = PipelineSource(index_->schema(), request_.query.options, ctx.now.mono_us);
      source.computed = request_.query.distance_names;
      if (request_.scores) source.computed.emplace_back("__score");
      pipeline_ = std::make_shared<Pipeline>(steps, source);
      rows_needed_ = request_.query.knn ? UINT64_MAX : steps.RowsNeeded();
      args.Fail(pipeline_->error());
    }
    if (!args.ok()) ctx.reply.Error(args.error());
    return args.ok();
  }

  const QueryRequest& request() const { return request_; }
  bool has_cursor() const { return cursor_.has_value(); }
  void Profile(int64_t start_us) { profile_ = {start_us, MonotonicUs(), ExplainQuery(request_.query, index_->index)}; }

  void Add(const Hit& hit) override {
    if (matches_++ >= rows_needed_ || !pipeline_->error().empty()) return;
    Row row(pipeline_->width());
    const size_t distances = request_.query.distance_names.size();
    for (size_t i = 0; i < std::min(distances, hit.distances.size()); ++i)
      if (!std::isnan(hit.distances[i])) row[i] = Value::Number(hit.distances[i]);
    if (request_.scores) row[distances] = Value::Number(hit.score);
    {
      const ByteBudget::Scope scope(budget());  // the stage that keeps the row takes it again
      LoadRow(keyspace_, index_->schema(), *pipeline_, hit.key, request_.query.options.dialect, row);
    }
    if (!budget().exceeded()) Take(hit.key, std::move(row));
  }

  bool FinishSome() override { return pipeline_->FinishSome(); }
  void Finish(protocol::ReplyWriter& reply, bool timed_out) override { Reply(reply, timed_out ? kTimeoutError : ""); }

  // Feeds one row from the shards into the pipeline, or finishes one.
  bool MergeSome(std::vector<ShardResult>& results) {
    if (!std::exchange(merging_, true)) BeginMerge(results);
    while (next_result_ < results.size() && next_row_ == results[next_result_].rows.size()) {
      ++next_result_;
      next_row_ = 0;
    }
    if (next_result_ == results.size()) return pipeline_->FinishSome();
    Row& row = results[next_result_].rows[next_row_++].values;
    budget().Return(aggregate::MemoryBytesOf(row));
    row.resize(pipeline_->width());
    Take({}, std::move(row));
    return pipeline_->error().empty();
  }

  void Reply(protocol::ReplyWriter& reply, std::string_view warning) {
    if (!pipeline_->error().empty()) return reply.Error(pipeline_->error());
    if (cursor_) {
      if (index_->dropped) return reply.Error(kDroppedError);
      if (const int64_t id = cursors_.Open(reply, *cursor_, pipeline_)) cursors_.Read(reply, id, 0, warning);
      return;
    }
    if (profile_) BeginProfile(reply);
    ReplyRows(reply, *pipeline_, pipeline_->output().size(), pipeline_->total() + (matches_ - taken_), warning);
    if (profile_) EndProfile(reply, *profile_, request_.query, matches_, warning);
  }

 protected:
  ByteBudget& budget() const { return *request_.query.options.budget; }

  virtual void Take(std::string_view /*key*/, Row row) {
    ++taken_;
    pipeline_->Push(std::move(row));
  }

  store::Keyspace& keyspace_;
  Cursors& cursors_;
  std::shared_ptr<LiveIndex> index_;
  QueryRequest request_;
  uint64_t matches_ = 0, rows_needed_ = UINT64_MAX;

 private:
  // Each shard has sent its own nearest neighbours, of which only the nearest overall count.
  void BeginMerge(std::vector<ShardResult>& results) {
    for (const ShardResult& result : results) matches_ += std::max<uint64_t>(result.total, result.rows.size());
    const std::optional<VectorClause>& knn = request_.query.knn;
    if (!knn || knn->distance < 0) return;
    ShardResult nearest;
    for (ShardResult& result : results) std::ranges::move(result.rows, std::back_inserter(nearest.rows));
    for (ShardRow& row : nearest.rows) row.values.resize(pipeline_->width());
    std::ranges::stable_sort(nearest.rows,
                             [column = static_cast<size_t>(knn->distance)](const ShardRow& a, const ShardRow& b) {
                               return aggregate::CompareForSorting(a.values[column], b.values[column]) < 0;
                             });
    matches_ = std::min<uint64_t>(nearest.rows.size(), knn->count);
    nearest.rows.resize(matches_);
    results.clear();
    results.push_back(std::move(nearest));
  }

  std::shared_ptr<Pipeline> pipeline_;
  std::optional<CursorOptions> cursor_;
  std::optional<SearchRequest::Profile> profile_;
  uint64_t taken_ = 0;
  bool merging_ = false;
  size_t next_result_ = 0, next_row_ = 0;
};

// Collects the rows for another node's pipeline.
class ShardAggregation final : public Aggregation {
 public:
  ShardAggregation(CommandContext& ctx, ShardCall call) : Aggregation(ctx, call.index), call_(std::move(call)) {}

  void Prepare() {
    request_.key_filter = std::move(call_.key_filter);
    if (call_.moving) rows_needed_ = UINT64_MAX;
  }

  bool FinishSome() override { return false; }
  void Finish(protocol::ReplyWriter& reply, bool timed_out) override {
    result_.total = matches_;
    result_.timed_out = timed_out;
    call_.done(reply, result_);
  }

 private:
  void Take(std::string_view key, Row row) override {
    if (budget().Take(aggregate::MemoryBytesOf(row) + sizeof(ShardRow) + (call_.moving ? key.size() : 0)))
      result_.rows.push_back({std::string(call_.moving ? key : ""), std::move(row)});
  }

  ShardCall call_;
  ShardResult result_;
};

void RunAggregation(CommandContext& ctx, std::string_view name, Arguments arguments, bool profile) {
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, name);
  if (index == nullptr) return;
  const auto aggregation = std::make_shared<Aggregation>(ctx, index);
  if (!aggregation->Parse(ctx, arguments)) return;
  if (profile && aggregation->has_cursor()) return ctx.reply.Error("FT.PROFILE does not support cursor");
  if (profile) aggregation->Profile(ctx.now.mono_us);
  if (!SpansShards(ctx.services)) return RunQuery(ctx, index, aggregation->request(), aggregation);

  ShardQuery query = ShardQueryFor("AGGREGATE", arguments, aggregation->request());
  query.merge_some = [aggregation](std::vector<ShardResult>& results) { return aggregation->MergeSome(results); };
  query.reply = [aggregation](protocol::ReplyWriter& reply, std::vector<ShardResult>&, std::string_view warning) {
    aggregation->Reply(reply, warning);
  };
  AskShards(ctx, *index, std::move(query));
}

void Aggregate(CommandContext& ctx) { RunAggregation(ctx, ctx.argv[1], ctx.argv.subspan(2), false); }

void UseCursor(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv);
  const bool reads = args.Check("READ");
  if (!reads && !args.Check("DEL")) args.Fail("Unknown subcommand");
  const std::string_view name = args.Next();
  const int64_t id = args.NextInt("Bad cursor ID");
  const int64_t count = reads && args.Check("COUNT") ? args.NextIntBetween(0, INT32_MAX, "Bad value for COUNT") : 0;
  args.ExpectEnd();
  if (!args.ok()) return ctx.reply.Error(args.error());
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, name);
  if (index == nullptr) return;
  Cursors& cursors = StateOf(ctx.services).cursors;
  if (!cursors.Has(id, index->schema().name, ctx.session.user->name()))
    return ctx.reply.Error(reads ? "Cursor not found, id: " + std::to_string(id) : "Cursor does not exist");
  if (reads) return cursors.Read(ctx.reply, id, static_cast<size_t>(count));
  cursors.Close(id);
  ctx.reply.Ok();
}

}  // namespace

void ProfileAggregate(CommandContext& ctx, std::string_view index, Arguments arguments) {
  RunAggregation(ctx, index, arguments, true);
}

void AggregateShard(CommandContext& ctx, const ShardCall& call) {
  const auto aggregation = std::make_shared<ShardAggregation>(ctx, call);
  if (!aggregation->Parse(ctx, call.arguments)) return;
  aggregation->Prepare();
  RunQuery(ctx, call.index, aggregation->request(), aggregation);
}

std::span<const CommandRow> AggregateCommands() {
  static constexpr CommandRow kCommands[] = {
      SearchCommand("ft.aggregate", -3, kReadOnly, Aggregate, "Groups, transforms and sorts the matches of a query."),
      SearchCommand("ft.cursor", -4, kReadOnly, UseCursor, "Reads or deletes a cursor of an aggregation."),
  };
  return kCommands;
}

}  // namespace tessera::search
