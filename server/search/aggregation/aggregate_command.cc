// FT.AGGREGATE. In a cluster the shards send a row for each match, and the node that was asked runs the
// steps. For the later rows of a large cursor they send only the keys, and keep no state.
#include <algorithm>
#include <cmath>
#include <utility>

#include "protocol/ascii.h"
#include "server/acl/user.h"
#include "server/search/aggregation/rows.h"
#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/error_codes.h"
#include "server/search/queries/reply_parts.h"
#include "server/search/state.h"
#include "server/store/background_free.h"

namespace tessera::search {
namespace {

using aggregate::Pipeline;
using aggregate::Row;
using aggregate::Value;

// As the last argument for a shard, this allows it to send keys in place of a cursor's later rows.
constexpr std::string_view kKeysSuffice = "WITHOUTCOUNT";

// One FT.AGGREGATE command, from its arguments to its reply.
class Aggregation : public HitConsumer {
 public:
  Aggregation(CommandContext& ctx, std::shared_ptr<LiveIndex> index)
      : config_(ctx.config),
        keyspace_(ctx.keyspace),
        cursors_(StateOf(ctx.services).cursors),
        index_(std::move(index)),
        request_(DefaultQueryRequest(ctx)) {}

  // `arguments` start with the query string. Replies with an error and returns false if they are not valid.
  bool Parse(CommandContext& ctx, Arguments arguments) {
    protocol::ArgReader args(arguments, 1);
    aggregate::Steps steps;
    Pipeline::Parts parts;
    bool adds_scores = false;
    while (args.HasNext()) {
      if (args.Check("ADDSCORES")) {
        adds_scores = true;
      } else if (args.Check("WITHSCORES")) {
        parts.score = true;
      } else if (args.Check("WITHSORTKEYS")) {
        parts.sort_key = true;
      } else if (args.Check("NOCONTENT")) {
        parts.fields = false;
      } else if (args.Check("WITHCURSOR")) {
        cursor_ = CursorOptions{.index = index_->schema().name, .user = ctx.session.user->name()};
        cursor_->Parse(args, CursorLimitsOf(ctx.config));
      } else if (args.Check("WITHCOUNT")) {
        with_count_ = true;
      } else if (args.Check("SUMMARIZE") || args.Check("HIGHLIGHT") || args.Check("RETURN")) {
        args.Fail(protocol::UpperAscii(arguments[args.index() - 1]) + " is not supported on FT.AGGREGATE");
      } else if (args.Check("WITHOUTCOUNT")) {
        // The total is always exact.
      } else if (!steps.ParseNext(args) && !ReadQueryArgument(args, request_)) {
        args.Fail("Unknown argument `" + std::string(args.Peek()) + "` at position " + std::to_string(args.index()));
      }
    }
    request_.scores = adds_scores || parts.score;
    if (args.ok()) args.Fail(ParseQuery(arguments[0], index_->schema(), request_.query));
    if (args.ok()) {
      Pipeline::Source source = PipelineSource(index_->schema(), request_.query.options, ctx.now.mono_us);
      source.computed = request_.query.distance_names;
      if (request_.scores) source.computed.emplace_back("__score");
      source.parts = parts;
      source.hides_score = parts.score && !adds_scores;
      source.expands = request_.expands;
      source.groups_max = AggregateGroupsMax(config_);
      source.divides_by_zero = ReportsVersion(ctx.config, 8, 0);
      source.rows_max = AggregateResultsMax(ctx.config);
      pipeline_ = NewPipeline(keyspace_, steps, source);
      request_.query.options.lists_terms = pipeline_->terms_column().has_value();
      rows_needed_ = request_.query.knn ? UINT64_MAX : steps.RowsNeeded();
      args.Fail(pipeline_->error());
      if (cursor_ && source.computed.empty()) AllowLaterRows(steps, arguments);
    }
    if (!args.ok()) ReplyError(ctx, args.error());
    return args.ok();
  }

  const QueryRequest& request() const { return request_; }
  bool has_cursor() const { return cursor_.has_value(); }
  bool computes_rows_later() const { return computes_rows_later_; }
  void Profile(Profiling profiling, int64_t start_us) {
    StartProfile(config_, profiling, start_us, index_->index, request_);
    if (profile() != nullptr) pipeline_->Measure();
  }

  void Add(const Hit& hit) override {
    if (matches_++ >= rows_needed_ || !pipeline_->error().empty()) return;
    if (computes_rows_later_ && HasFirstRows(cursor_->rows_ahead())) return TakeKey(hit.key);
    Row row(pipeline_->width());
    const size_t distances = request_.query.distance_names.size();
    for (size_t i = 0; i < std::min(distances, hit.distances.size()); ++i)
      if (!std::isnan(hit.distances[i])) row[i] = Value::Number(hit.distances[i]);
    if (request_.scores) row[distances] = Value::Number(hit.score);
    if (const std::optional<size_t> column = pipeline_->terms_column()) row[*column] = hit.details->terms;
    {
      const ByteBudget::Scope scope(budget());  // the stage that keeps the row takes it again
      const Stopwatch watch(MeterOf(request_.query, &QueryProfile::loader));
      ++loaded_;
      if (!LoadRow(keyspace_, index_->schema(), *pipeline_, hit.key, request_.query.options.dialect, row)) {
        --matches_;
        return;
      }
    }
    if (!budget().exceeded()) Take(hit.key, std::move(row));
  }

  uint64_t DocumentsNeeded() const override {
    if (!NeedsDocuments(*pipeline_) || (computes_rows_later_ && HasFirstRows(cursor_->rows_ahead()))) return 0;
    return rows_needed_ - std::min(rows_needed_, matches_);
  }

  bool FinishSome() override { return pipeline_->FinishSome(); }
  Resumable Finish(protocol::ReplyWriter& reply, bool timed_out) override {
    return Reply(reply, timed_out ? kTimeoutError : "");
  }

  // Feeds one row from the shards into the pipeline, or finishes one.
  bool MergeSome(std::vector<ShardResult>& results) {
    if (!std::exchange(merging_, true)) BeginMerge(results);
    while (next_result_ < results.size() && next_row_ == results[next_result_].rows.size()) {
      ++next_result_;
      next_row_ = 0;
    }
    if (next_result_ == results.size()) return pipeline_->FinishSome();
    auto& [key, row] = results[next_result_].rows[next_row_++];
    budget().Return(aggregate::MemoryBytesOf(row));
    if (computes_rows_later_ && row.empty()) {
      TakeKey(key);
      return true;
    }
    row.resize(pipeline_->width());
    Take({}, std::move(row));
    return pipeline_->error().empty();
  }

  Resumable Reply(protocol::ReplyWriter& reply, std::string_view warning) {
    warning = WarningOf(request_.query, warning);
    const uint64_t total = pipeline_->total() + (matches_ - taken_);
    if (!pipeline_->error().empty()) {
      reply.Error(WithErrorCode(config_, pipeline_->error()));
    } else if (!cursor_) {
      const Value own_profile = profile() != nullptr ? OwnProfile(warning) : Value();
      if (profile() != nullptr) BeginProfile(reply);
      for (Resumable rows = ReplyRows(reply, *pipeline_, pipeline_->output().size(), total, warning); rows.Next();)
        co_yield {};
      if (profile() != nullptr)
        merging_ ? EndProfile(reply, shard_profiles_, own_profile) : EndProfile(reply, {own_profile});
    } else if (index_->dropped) {
      reply.Error(kDroppedError);
    } else if (const std::shared_ptr<Cursor> cursor = OpenCursor(reply, total)) {
      const CursorUse use(cursor);
      for (Resumable rows = cursors_.Read(reply, cursor, warning); rows.Next();) co_yield {};
    }
  }

 protected:
  ByteBudget& budget() const { return *request_.query.options.budget; }
  const QueryProfile* profile() const { return request_.query.options.profile.get(); }

  std::vector<Processor> ProcessorsBeforeSteps() const {
    if (merging_) return {{"Network", network_}};
    std::vector<Processor> processors = ProcessorsOfRun(request_.query);
    if (!pipeline_->inputs().empty() || pipeline_->all_fields_column())
      processors.push_back({"Loader", {loaded_, profile()->loader.time_us}});
    return processors;
  }

  virtual void Take(std::string_view /*key*/, Row row) {
    ++taken_;
    pipeline_->Push(std::move(row));
  }
  virtual bool HasFirstRows(size_t count) const { return pipeline_->output().size() >= count; }
  virtual void TakeKey(std::string_view key) {
    if (!budget().Take(CursorRest::BytesOf(key))) return;
    rest_.keys.emplace_back(key);
    rest_.bytes += CursorRest::BytesOf(key);
  }

  const config::Config& config_;
  store::Keyspace& keyspace_;
  Cursors& cursors_;
  std::shared_ptr<LiveIndex> index_;
  QueryRequest request_;
  uint64_t matches_ = 0, rows_needed_ = UINT64_MAX;
  bool computes_rows_later_ = false;

 private:
  Value OwnProfile(std::string_view warning) const {
    std::vector<Processor> processors = ProcessorsBeforeSteps();
    pipeline_->AddProcessors(processors);
    return (merging_ ? DescribeMerge : DescribeRun)(request_.query, processors, warning);
  }

  // A row can wait if it follows from its document alone.
  void AllowLaterRows(const aggregate::Steps& steps, Arguments arguments) {
    using Kind = aggregate::Step::Kind;
    if (steps.Has(Kind::kSort) || steps.Has(Kind::kGroup) || pipeline_->terms_column() || pipeline_->width() == 0)
      return;
    if (steps.Has(Kind::kFilter) && with_count_) return;
    computes_rows_later_ = true;
    rest_.bytes = budget().held();
    rest_.dialect = request_.query.options.dialect;
    rest_.limit = {request_.timeout_ms, request_.partial};
    rest_.some_shards = request_.some_shards;
    rest_.arguments.assign(arguments.begin(), arguments.end());
  }

  std::shared_ptr<Cursor> OpenCursor(protocol::ReplyWriter& reply, uint64_t total) {
    if (with_count_) cursor_->total = total;
    // Each shard has sent enough matches for the whole LIMIT.
    rest_.keys.resize(std::min<uint64_t>(rest_.keys.size(), rows_needed_ - std::min(rows_needed_, taken_)));
    if (rest_.keys.empty()) rest_ = {};
    return cursors_.Find(cursors_.Open(reply, *cursor_, pipeline_, std::move(rest_)), cursor_->index, cursor_->user);
  }

  // Each shard has sent its own nearest neighbours, of which only the nearest overall count.
  void BeginMerge(std::vector<ShardResult>& results) {
    for (const ShardResult& result : results) matches_ += std::max<uint64_t>(result.total, result.rows.size());
    if (profile() != nullptr) {
      shard_profiles_ = TakeProfiles(results);
      network_.time_us = MonotonicUs() - profile()->parsed_us;
      for (const ShardResult& result : results) network_.count += result.rows.size();
    }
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
  CursorRest rest_;
  std::vector<Value> shard_profiles_;
  Meter network_;
  uint64_t loaded_ = 0, taken_ = 0;
  bool with_count_ = false, merging_ = false;
  size_t next_result_ = 0, next_row_ = 0;
};

// Collects the rows for another node's pipeline.
class ShardAggregation final : public Aggregation {
 public:
  ShardAggregation(CommandContext& ctx, ShardCall call) : Aggregation(ctx, call.index), call_(std::move(call)) {}
  ~ShardAggregation() override { store::FreeInBackground(keyspace_, result_, result_.rows.size(), budget().held()); }

  void Prepare() {
    computes_rows_later_ &= call_.arguments.back() == kKeysSuffice;
    request_.key_filter = std::move(call_.key_filter);
    if (call_.moving) rows_needed_ = UINT64_MAX;
  }

  bool FinishSome() override { return false; }
  Resumable Finish(protocol::ReplyWriter& reply, bool timed_out) override {
    result_.total = matches_;
    result_.timed_out = timed_out;
    result_.expansions_cut = *request_.query.options.expansions_cut;
    if (profile() != nullptr)
      result_.profiles = {DescribeRun(request_.query, ProcessorsBeforeSteps(),
                                      WarningOf(request_.query, timed_out ? kTimeoutError : ""))};
    return call_.done_in_steps(reply, result_);
  }

 private:
  void Take(std::string_view key, Row row) override {
    if (budget().Take(aggregate::MemoryBytesOf(row) + sizeof(ShardRow) + (call_.moving ? key.size() : 0)))
      result_.rows.push_back({std::string(call_.moving ? key : ""), std::move(row)});
  }
  // A result of moderate size is sent whole, because a read inside MULTI or a script cannot wait for more rows.
  bool HasFirstRows(size_t count) const override {
    constexpr size_t kWholeRows = 10'000, kWholeBytes = 8 << 20;
    return result_.rows.size() >= count && (result_.rows.size() >= kWholeRows || budget().held() >= kWholeBytes);
  }
  void TakeKey(std::string_view key) override {
    if (budget().Take(sizeof(ShardRow) + key.size())) result_.rows.push_back({std::string(key), {}});
  }

  ShardCall call_;
  ShardResult result_;
};

void RunAggregation(CommandContext& ctx, Arguments arguments, Profiling profiling) {
  const int64_t start_us = MonotonicUs();
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, ctx.argv[1]);
  if (index == nullptr) return;
  const auto aggregation = std::make_shared<Aggregation>(ctx, index);
  if (!aggregation->Parse(ctx, arguments) || !CheckFormat(ctx.reply, aggregation->request(), index->schema())) return;
  if (profiling != Profiling::kNone && aggregation->has_cursor())
    return ctx.reply.Error("FT.PROFILE does not support cursor");
  aggregation->Profile(profiling, start_us);
  if (!SpansShards(ctx.services)) return RunQuery(ctx, index, aggregation->request(), aggregation);

  ShardQuery query = ShardQueryFor("AGGREGATE", arguments, aggregation->request());
  if (aggregation->computes_rows_later()) query.arguments.emplace_back(kKeysSuffice);
  query.merge_some = [aggregation](std::vector<ShardResult>& results) { return aggregation->MergeSome(results); };
  query.reply_in_steps = [aggregation](protocol::ReplyWriter& reply, std::vector<ShardResult>&,
                                       std::string_view warning) { return aggregation->Reply(reply, warning); };
  AskShards(ctx, *index, std::move(query));
}

void Aggregate(CommandContext& ctx) { RunAggregation(ctx, ctx.argv.subspan(2), Profiling::kNone); }

}  // namespace

void ProfileAggregate(CommandContext& ctx, Arguments arguments, Profiling profiling) {
  RunAggregation(ctx, arguments, profiling);
}

void AggregateShard(CommandContext& ctx, const ShardCall& call) {
  const int64_t start_us = MonotonicUs();
  const auto aggregation = std::make_shared<ShardAggregation>(ctx, call);
  if (!aggregation->Parse(ctx, call.arguments)) return;
  aggregation->Prepare();
  aggregation->Profile(call.profiling, start_us);
  RunQuery(ctx, call.index, aggregation->request(), aggregation);
}

std::span<const CommandRow> AggregateCommands() {
  static constexpr CommandRow kCommands[] = {
      With({.forwarding = Forwarding::kFirstShard},
           SearchCommand("ft.aggregate", -3, kReadOnly, Aggregate, syntax::kAggregate,
                         "Groups, transforms and sorts the matches of a query.")),
      With({.forwarding = Forwarding::kFirstShardOnce},
           SearchCommand("ft.cursor", -4, kReadOnly, FtCursor, syntax::kCursor,
                         "Reads or deletes a cursor of an aggregation.")),
  };
  return kCommands;
}

}  // namespace tessera::search
