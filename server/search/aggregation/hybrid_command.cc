// FT.HYBRID: ranks documents by a text query and by a vector query, combines the two scores, and runs the steps of an
// aggregation on the result. In a cluster the shards send their best candidates, and the ranks are those of all shards.
#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "server/acl/user.h"
#include "server/search/aggregation/hybrid_explanation.h"
#include "server/search/aggregation/hybrid_request.h"
#include "server/search/aggregation/rows.h"
#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/error_codes.h"
#include "server/search/queries/reply_parts.h"
#include "server/search/state.h"
#include "server/store/read_ahead.h"

namespace tessera::search {
namespace {

using aggregate::Pipeline;
using aggregate::Row;
using aggregate::Value;

// The first columns of the pipeline. In a candidate's row, the two scores are the raw text score and the distance, and
// the combined score is the number that breaks ties.
enum HybridColumn : uint8_t { kKeyColumn, kCombinedColumn, kTextColumn, kVectorColumn, kNamedScoreColumns };

class HybridSearch final : public SlicedTask {
 public:
  HybridSearch(CommandContext& ctx, std::shared_ptr<LiveIndex> index)
      : config_(ctx.config),
        keyspace_(ctx.keyspace),
        cursors_(StateOf(ctx.services).cursors),
        index_(std::move(index)),
        started_us_(MonotonicUs()) {}

  bool Parse(CommandContext& ctx, Arguments arguments) {
    std::string error = ParseHybrid(arguments, index_->schema(), ctx, request_);
    if (error.empty()) {
      BuildPipeline();
      error = pipeline_->error();
    }
    if (request_.cursor) {
      request_.cursor->index = index_->schema().name;
      request_.cursor->user = ctx.session.user->name();
    }
    if (!error.empty()) ReplyError(ctx, error);
    return error.empty();
  }

  const QueryRequest& request() const { return request_.text; }
  bool has_cursor() const { return request_.cursor.has_value(); }
  void Profile(Profiling profiling) {
    for (QueryRequest* query : {&request_.text, &request_.vector})
      StartProfile(config_, profiling, started_us_, index_->index, *query);
    if (profiled()) pipeline_->Measure();
  }

  // Finds this node's candidates. A shard passes them to `call.done`. Without that, this node also combines them.
  static void Run(CommandContext& ctx, const std::shared_ptr<HybridSearch>& self, ShardCall call) {
    HybridRequest& request = self->request_;
    request.text.key_filter = request.vector.key_filter = std::move(call.key_filter);
    self->done_ = std::move(call.done);
    self->text_query_.emplace(ctx, *self->index_, request.text);
    self->vector_query_.emplace(ctx, *self->index_, request.vector);
    // The reply has a place for warnings in both protocols, so partial results do not go unnoticed.
    RunOnIndex(ctx, self->index_, {.timeout_ms = request.text.timeout_ms, .partial = true},
               request.text.query.options.budget, self,
               std::max(self->text_query_->FieldsNeeded(), self->vector_query_->FieldsNeeded()));
  }

  bool Step(const Pause& pause) override {
    const auto add_text = [this](const Hit& hit) { Keep(best_text_, request_.window, -hit.score, hit); };
    const auto add_vector = [this](const Hit& hit) { Keep(nearest_, request_.neighbours, hit.distances.back(), hit); };
    // Both queries work in every slice, so that a timeout leaves neither without results.
    const bool text_ended = text_query_->Step(add_text, pause);
    if (!vector_query_->Step(add_vector, pause) || !text_ended) return false;
    for (Pacer pacer(pause, 16); LoadCandidate() || (!done_ && MergeSome(local_));)
      if (pacer.ShouldPause()) return false;
    return true;
  }

  bool PrepareWorkerStep() override {
    const bool for_text = text_query_->PrepareWorkerStep();
    return vector_query_->PrepareWorkerStep() || for_text;
  }
  void StepOnWorker(const Pause& pause) override {
    text_query_->StepOnWorker(pause);
    vector_query_->StepOnWorker(pause);
  }

  void Stop() override {
    if (!text_query_->ended()) warnings_.push_back(std::string(kTimeoutError) + " (SEARCH)");
    if (!vector_query_->ended()) warnings_.push_back(std::string(kTimeoutError) + " (VSIM)");
    stopped_ = true;
    text_query_->Stop();
    vector_query_->Stop();
  }

  void Reply(protocol::ReplyWriter& reply, bool timed_out) override {
    // Without a call of Stop, the time ran out during the wait for the index.
    if (timed_out && !stopped_) warnings_.emplace_back(kTimeoutError);
    local_[0].timed_out = !warnings_.empty();
    local_[0].expansions_cut = *request().query.options.expansions_cut;
    if (profiled()) local_[0].profiles = {ShardProfile()};
    done_ ? done_(reply, local_[0]) : ReplyCombined(reply, local_, "");
  }

  // Ranks the candidates, or moves one of them through the pipeline. Returns false when the reply is ready.
  bool MergeSome(std::vector<ShardResult>& results) {
    if (!std::exchange(ranked_, true)) RankAll(results);
    if (request_.cursor) return false;
    if (pushed_ == order_.size()) return pipeline_->FinishSome();
    const size_t i = order_[pushed_++];
    Row& row = rows_[i].values;
    pipeline_->budget().Return(aggregate::MemoryBytesOf(row));  // the stage that keeps the row takes it again
    row[kKeyColumn] = Value::String(rows_[i].key);
    row[kCombinedColumn] = Value::Number(combined_[i]);
    for (size_t j = 0; j < named_scores_.size(); ++j) row[kNamedScoreColumns + j] = row[named_scores_[j]];
    if (const std::optional<size_t> column = explanation_column_)
      row[*column] = ExplainHybridScore(request_, combined_[i], ranks_[i].first, ranks_[i].second, row[*column]);
    pipeline_->Push(std::move(row));
    return true;
  }

  void ReplyCombined(protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view warning) {
    warning = WarningOf(request().query, warning);
    if (!warning.empty()) warnings_.emplace_back(warning);
    if (request_.cursor) return ReplyCursors(reply);
    if (!pipeline_->error().empty()) return reply.Error(WithErrorCode(config_, pipeline_->error()));
    if (profiled()) BeginProfile(reply);
    reply.Map(4);
    reply.SimpleString("total_results");
    reply.Integer(static_cast<int64_t>(pipeline_->total()));
    reply.SimpleString("results");
    reply.Array(static_cast<int64_t>(pipeline_->output().size()));
    for (const Row& row : pipeline_->output()) ReplyRow(reply, *pipeline_, row);
    ReplyWarnings(reply);
    reply.SimpleString("execution_time");
    reply.Double(static_cast<double>(std::max<int64_t>(1, MonotonicUs() - started_us_)) / 1000);
    if (!profiled()) return;
    merger_.count = pushed_;
    std::vector<Processor> processors = {{"Hybrid Merger", merger_}};
    pipeline_->AddProcessors(processors);
    EndProfile(reply, TakeProfiles(results),
               DescribeMerge(request().query, processors, warnings_.empty() ? "" : warnings_.front()));
  }

 private:
  struct Candidate {
    std::string key;
    std::shared_ptr<const HitDetails> details;

    size_t MemoryBytes() const {
      constexpr size_t kFixedBytes = 256;  // in the ranking, and later in the lists of rows
      return kFixedBytes + 3 * key.size() + (details != nullptr ? details->MemoryBytes() : 0);
    }
  };
  using Ranking = std::map<std::pair<double, uint64_t>, Candidate>;  // the best first

  bool profiled() const { return request().query.options.profile != nullptr; }

  Value ProfileOf(const Query& query) const {
    const QueryProfile& profile = *query.options.profile;
    std::vector<Processor> processors = ProcessorsOfRun(query);
    processors.push_back({"Sorter", {profile.loader.count, profile.sorter.time_us}});
    processors.push_back({"Loader", profile.loader});
    return DescribeRun(query, processors, WarningOf(query, warnings_.empty() ? "" : kTimeoutError));
  }

  Value ShardProfile() const {
    const Value text = ProfileOf(request_.text.query);
    Row items = {Value::String("SEARCH"), text, Value::String("VSIM"), ProfileOf(request_.vector.query)};
    // Clients of Tessera may read the text query's fields where the other kinds of queries have theirs.
    if (request().query.options.profile->times) items.insert(items.end(), text.items->begin(), text.items->end());
    return Value::Map(std::move(items));
  }

  const Query& QueryOf(const Ranking& ranking) const {
    return &ranking == &best_text_ ? request_.text.query : request_.vector.query;
  }

  void Keep(Ranking& ranking, size_t size, double cost, const Hit& hit) {
    const Stopwatch watch(MeterOf(QueryOf(ranking), &QueryProfile::sorter));
    const std::pair order(std::isnan(cost) ? INFINITY : cost, hit.sequence);
    if (ranking.size() == size && order >= ranking.rbegin()->first) return;
    Candidate candidate = {std::string(hit.key), hit.details};
    if (!pipeline_->budget().Take(candidate.MemoryBytes())) return;
    ranking.emplace(order, std::move(candidate));
    if (ranking.size() > size)
      pipeline_->budget().Return(ranking.extract(std::prev(ranking.end())).mapped().MemoryBytes());
  }

  // Moves one entry of the rankings to its row. Returns false when there are no more.
  bool LoadCandidate() {
    const bool text = !best_text_.empty();
    Ranking& ranking = text ? best_text_ : nearest_;
    if (ranking.empty()) return false;
    Meter* const loader = MeterOf(QueryOf(ranking), &QueryProfile::loader);
    const Stopwatch watch(loader);
    if (loader != nullptr) ++loader->count;
    if (NeedsDocuments(*pipeline_))
      store::ReadKeysAhead(keyspace_, 0, ranking.begin(), ranking.end(),
                           [](const auto& next) -> std::string_view { return next.second.key; });
    const auto entry = ranking.extract(ranking.begin());
    std::vector<ShardRow>& rows = local_[0].rows;
    const auto [place, added] = row_of_key_.try_emplace(entry.mapped().key, rows.size());
    if (added) {
      pipeline_->budget().Take(pipeline_->width(), sizeof(Value));
      Row loaded(pipeline_->width());
      if (!LoadRow(keyspace_, index_->schema(), *pipeline_, entry.mapped().key, request_.text.query.options.dialect,
                   loaded)) {
        row_of_key_.erase(place);
        return true;
      }
      rows.push_back({entry.mapped().key, std::move(loaded)});
    }
    Row& row = rows[place->second].values;
    row[text ? kTextColumn : kVectorColumn] = Value::Number(text ? -entry.key().first : entry.key().first);
    row[kCombinedColumn] = Value::Number(static_cast<double>(entry.key().second));
    const HitDetails* details = entry.mapped().details.get();
    if (details != nullptr && explanation_column_) row[*explanation_column_] = details->explanation;
    if (const std::optional<size_t> column = pipeline_->terms_column(); column && added)
      row[*column] = details != nullptr ? details->terms : Value::Null();
    return true;
  }

  bool IsOlder(size_t a, size_t b) const {
    return aggregate::CompareForSorting(rows_[a].values[kCombinedColumn], rows_[b].values[kCombinedColumn]) < 0;
  }

  void RankAll(std::vector<ShardResult>& results) {
    const Stopwatch watch(&merger_);
    for (ShardResult& result : results) std::ranges::move(result.rows, std::back_inserter(rows_));
    for (ShardRow& row : rows_) row.values.resize(pipeline_->width());
    combined_.resize(rows_.size());
    ranks_.resize(rows_.size());
    order_ = by_text_ = Rank(kTextColumn);
    by_vector_ = Rank(kVectorColumn);
    for (const size_t i : by_vector_)
      if (rows_[i].values[kTextColumn].absent()) order_.push_back(i);
    std::ranges::stable_sort(order_, [this](size_t a, size_t b) {
      return combined_[a] != combined_[b] ? combined_[a] > combined_[b] : IsOlder(a, b);
    });
  }

  void BuildPipeline() {
    aggregate::Steps& steps = request_.steps;
    Pipeline::Source source = PipelineSource(index_->schema(), request_.text.query.options, started_us_);
    source.computed = {"__key", "__score", "__text_score", "__vector_score"};
    source.hidden = source.computed.size();
    const auto name = [&](const std::string& alias, size_t column) {
      if (alias.empty()) return;
      source.computed.push_back(alias);
      named_scores_.push_back(column);
    };
    name(request_.text_score_name, kTextColumn);
    name(request_.vector_score_name, kVectorColumn);
    name(request_.combined_score_name, kCombinedColumn);
    if (request_.text.query.options.explains_scores) {
      explanation_column_ = source.computed.size();
      source.computed.emplace_back("score");
    }
    source.expands = request_.text.expands;
    source.groups_max = AggregateGroupsMax(config_);
    source.divides_by_zero = true;  // only Redis 8 has this command
    if (steps.loads.empty() && !steps.load_all) {
      steps.loads.push_back({"__key", "__key"});
      if (request_.combined_score_name.empty()) steps.loads.push_back({"__score", "__score"});
    }
    if (!steps.Has(aggregate::Step::Kind::kLimit))
      steps.list.push_back({.kind = aggregate::Step::Kind::kLimit, .count = 10});
    pipeline_ = std::make_unique<Pipeline>(steps, source);
    request_.text.query.options.lists_terms = pipeline_->terms_column().has_value();
  }

  // From 0 to 1 for vectors of length 1, and the nearer the higher.
  double Similarity(double distance) const { return request_.metric == "L2" ? 1 / (1 + distance) : 1 - distance / 2; }

  // Returns the rows that rank in one of the two queries, the best first, and adds to their combined scores. The other
  // rows lose their score in `column`.
  std::vector<size_t> Rank(size_t column) {
    const bool text = column == kTextColumn;
    std::vector<size_t> order;
    for (size_t i = 0; i < rows_.size(); ++i)
      if (!rows_[i].values[column].absent()) order.push_back(i);
    std::ranges::stable_sort(order, [&](size_t a, size_t b) {
      const int sign = aggregate::CompareForSorting(rows_[a].values[column], rows_[b].values[column]);
      if (sign != 0) return text ? sign > 0 : sign < 0;
      return IsOlder(a, b);
    });
    for (; order.size() > (text ? request_.window : request_.neighbours); order.pop_back())
      rows_[order.back()].values[column] = {};
    for (size_t rank = 0; rank < order.size(); ++rank) {
      double& score = rows_[order[rank]].values[column].number;
      if (!text) score = Similarity(score);
      (text ? ranks_[order[rank]].first : ranks_[order[rank]].second) = {rank + 1, score};
      const double share = request_.linear ? score * (text ? request_.alpha : request_.beta)
                                           : 1 / (request_.constant + static_cast<double>(rank + 1));
      if (std::isfinite(share)) combined_[order[rank]] += share;
    }
    return order;
  }

  void ReplyWarnings(protocol::ReplyWriter& reply) const {
    reply.SimpleString("warnings");
    reply.Array(std::ssize(warnings_));
    for (const std::string& warning : warnings_) reply.Bulk(warning);
  }

  // As in Redis, WITHCURSOR gives the two rankings separately.
  void ReplyCursors(protocol::ReplyWriter& reply) {
    if (index_->dropped) return reply.Error(kDroppedError);
    const auto open = [&](const std::vector<size_t>& order, size_t column) {
      const auto ranking =
          std::make_shared<Pipeline>(aggregate::Steps(), Pipeline::Source{.computed = {"__key", "__score"}});
      for (const size_t i : order) ranking->Push({Value::String(rows_[i].key), rows_[i].values[column]});
      return cursors_.Open(reply, *request_.cursor, ranking);
    };
    const int64_t text = open(by_text_, kTextColumn);
    const int64_t vector = text == 0 ? 0 : open(by_vector_, kVectorColumn);
    if (vector == 0) return cursors_.Close(text);
    reply.Map(3);
    reply.SimpleString("SEARCH");
    reply.Integer(text);
    reply.SimpleString("VSIM");
    reply.Integer(vector);
    ReplyWarnings(reply);
  }

  const config::Config& config_;
  store::Keyspace& keyspace_;
  Cursors& cursors_;
  std::shared_ptr<LiveIndex> index_;
  int64_t started_us_;
  HybridRequest request_;
  std::unique_ptr<Pipeline> pipeline_;
  std::vector<size_t> named_scores_;  // the column that each YIELD_SCORE_AS copies
  std::optional<size_t> explanation_column_;
  std::vector<std::string> warnings_;

  // This node's candidates.
  std::optional<LocalQuery> text_query_, vector_query_;
  bool stopped_ = false;
  Ranking best_text_, nearest_;
  std::map<std::string, size_t> row_of_key_;
  std::vector<ShardResult> local_ = std::vector<ShardResult>(1);
  std::function<void(protocol::ReplyWriter&, const ShardResult&)> done_;

  // The candidates of all shards.
  bool ranked_ = false;
  std::vector<ShardRow> rows_;
  std::vector<double> combined_;
  std::vector<std::pair<RankedScore, RankedScore>> ranks_;  // by text and by vector
  std::vector<size_t> by_text_, by_vector_, order_;         // positions in rows_, the best first
  size_t pushed_ = 0;
  Meter merger_;
};

void RunHybrid(CommandContext& ctx, Arguments arguments, Profiling profiling) {
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, ctx.argv[1]);
  if (index == nullptr) return;
  const auto search = std::make_shared<HybridSearch>(ctx, index);
  if (!search->Parse(ctx, arguments) || !CheckFormat(ctx.reply, search->request(), index->schema())) return;
  if (profiling != Profiling::kNone && search->has_cursor())
    return ctx.reply.Error("FT.PROFILE does not support cursor");
  search->Profile(profiling);
  if (!SpansShards(ctx.services)) return HybridSearch::Run(ctx, search, {});
  ShardQuery query = ShardQueryFor("HYBRID", arguments, search->request());
  query.merge_some = [search](std::vector<ShardResult>& results) { return search->MergeSome(results); };
  query.reply = [search](protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view warning) {
    search->ReplyCombined(reply, results, warning);
  };
  AskShards(ctx, *index, std::move(query));
}

void Hybrid(CommandContext& ctx) { RunHybrid(ctx, ctx.argv.subspan(2), Profiling::kNone); }

}  // namespace

void ProfileHybrid(CommandContext& ctx, Arguments arguments, Profiling profiling) {
  RunHybrid(ctx, arguments, profiling);
}

void HybridShard(CommandContext& ctx, const ShardCall& call) {
  const auto search = std::make_shared<HybridSearch>(ctx, call.index);
  if (!search->Parse(ctx, call.arguments)) return;
  search->Profile(call.profiling);
  HybridSearch::Run(ctx, search, call);
}

std::span<const CommandRow> HybridCommands() {
  static constexpr CommandRow kCommands[] = {
      With({.forwarding = Forwarding::kFirstShard},
           SearchCommand("ft.hybrid", -7, kReadOnly, Hybrid, syntax::kHybrid,
                         "Combines the rankings of a text query and a vector query.")),
  };
  return kCommands;
}

}  // namespace tessera::search
