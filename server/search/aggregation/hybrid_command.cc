// FT.HYBRID: ranks documents by a text query and by a vector query, combines the two scores, and runs the steps of an
// aggregation on the result. In a cluster the shards send their best candidates, and the ranks are those of all shards.
#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "server/acl/user.h"
#include "server/search/aggregation/hybrid_request.h"
#include "server/search/aggregation/rows.h"
#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/state.h"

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
      : keyspace_(ctx.keyspace),
        cursors_(StateOf(ctx.services).cursors),
        index_(std::move(index)),
        started_us_(ctx.now.mono_us) {}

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
    if (!error.empty()) ctx.reply.Error(error);
    return error.empty();
  }

  const QueryRequest& request() const { return request_.text; }

  // Finds this node's candidates. A shard passes them to `call.done`. Without that, this node also combines them.
  static void Run(CommandContext& ctx, const std::shared_ptr<HybridSearch>& self, ShardCall call) {
    HybridRequest& request = self->request_;
    request.text.key_filter = request.vector.key_filter = std::move(call.key_filter);
    self->done_ = std::move(call.done);
    self->text_query_.emplace(ctx, *self->index_, request.text);
    self->vector_query_.emplace(ctx, *self->index_, request.vector);
    // The reply has a place for warnings in both protocols, so partial results do not go unnoticed.
    RunOnIndex(ctx, self->index_, {.timeout_ms = request.text.timeout_ms, .partial = true},
               request.text.query.options.budget, self);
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
    done_ ? done_(reply, local_[0]) : ReplyCombined(reply, "");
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
    pipeline_->Push(std::move(row));
    return true;
  }

  void ReplyCombined(protocol::ReplyWriter& reply, std::string_view warning) {
    if (!warning.empty()) warnings_.emplace_back(warning);
    if (request_.cursor) return ReplyCursors(reply);
    if (!pipeline_->error().empty()) return reply.Error(pipeline_->error());
    reply.Map(4);
    reply.SimpleString("total_results");
    reply.Integer(static_cast<int64_t>(pipeline_->total()));
    reply.SimpleString("results");
    reply.Array(static_cast<int64_t>(pipeline_->output().size()));
    for (const Row& row : pipeline_->output()) ReplyRow(reply, *pipeline_, row);
    ReplyWarnings(reply);
    reply.SimpleString("execution_time");
    reply.Double(static_cast<double>(std::max<int64_t>(1, MonotonicUs() - started_us_)) / 1000);
  }

 private:
  using Ranking = std::map<std::pair<double, uint64_t>, std::string>;  // the best key first

  void Keep(Ranking& ranking, size_t size, double cost, const Hit& hit) {
    constexpr size_t kCandidateBytes = 256;  // in the ranking, and later in the lists of rows
    const std::pair order(std::isnan(cost) ? INFINITY : cost, hit.sequence);
    if (ranking.size() == size && order >= ranking.rbegin()->first) return;
    if (ranking.size() < size && !pipeline_->budget().Take(kCandidateBytes + 3 * hit.key.size())) return;
    ranking.emplace(order, hit.key);
    if (ranking.size() > size) ranking.erase(std::prev(ranking.end()));
  }

  // Moves one entry of the rankings to its row. Returns false when there are no more.
  bool LoadCandidate() {
    const bool text = !best_text_.empty();
    Ranking& ranking = text ? best_text_ : nearest_;
    if (ranking.empty()) return false;
    const auto entry = ranking.extract(ranking.begin());
    std::vector<ShardRow>& rows = local_[0].rows;
    const auto [place, added] = row_of_key_.try_emplace(entry.mapped(), rows.size());
    if (added) {
      pipeline_->budget().Take(pipeline_->width(), sizeof(Value));
      rows.push_back({entry.mapped(), Row(pipeline_->width())});
      LoadRow(keyspace_, index_->schema(), *pipeline_, entry.mapped(), request_.text.query.options.dialect,
              rows.back().values);
    }
    Row& row = rows[place->second].values;
    row[text ? kTextColumn : kVectorColumn] = Value::Number(text ? -entry.key().first : entry.key().first);
    row[kCombinedColumn] = Value::Number(static_cast<double>(entry.key().second));
    return true;
  }

  void RankAll(std::vector<ShardResult>& results) {
    for (ShardResult& result : results) std::ranges::move(result.rows, std::back_inserter(rows_));
    for (ShardRow& row : rows_) row.values.resize(pipeline_->width());
    combined_.resize(rows_.size());
    order_ = by_text_ = Rank(kTextColumn);
    by_vector_ = Rank(kVectorColumn);
    for (const size_t i : by_vector_)
      if (rows_[i].values[kTextColumn].absent()) order_.push_back(i);
    std::ranges::stable_sort(order_, [this](size_t a, size_t b) { return combined_[a] > combined_[b]; });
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
    if (steps.loads.empty() && !steps.load_all) {
      steps.loads.push_back({"__key", "__key"});
      if (request_.combined_score_name.empty()) steps.loads.push_back({"__score", "__score"});
    }
    if (!steps.Has(aggregate::Step::Kind::kLimit))
      steps.list.push_back({.kind = aggregate::Step::Kind::kLimit, .count = 10});
    pipeline_ = std::make_unique<Pipeline>(steps, source);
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
      return aggregate::CompareForSorting(rows_[a].values[kCombinedColumn], rows_[b].values[kCombinedColumn]) < 0;
    });
    for (; order.size() > (text ? request_.window : request_.neighbours); order.pop_back())
      rows_[order.back()].values[column] = {};
    for (size_t rank = 0; rank < order.size(); ++rank) {
      double& score = rows_[order[rank]].values[column].number;
      if (!text) score = Similarity(score);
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

  store::Keyspace& keyspace_;
  Cursors& cursors_;
  std::shared_ptr<LiveIndex> index_;
  int64_t started_us_;
  HybridRequest request_;
  std::unique_ptr<Pipeline> pipeline_;
  std::vector<size_t> named_scores_;  // the column that each YIELD_SCORE_AS copies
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
  std::vector<size_t> by_text_, by_vector_, order_;  // positions in rows_, the best first
  size_t pushed_ = 0;
};

void Hybrid(CommandContext& ctx) {
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, ctx.argv[1]);
  if (index == nullptr) return;
  const auto search = std::make_shared<HybridSearch>(ctx, index);
  if (!search->Parse(ctx, ctx.argv.subspan(2))) return;
  if (!SpansShards(ctx.services)) return HybridSearch::Run(ctx, search, {});
  ShardQuery query = ShardQueryFor("HYBRID", ctx.argv.subspan(2), search->request());
  query.merge_some = [search](std::vector<ShardResult>& results) { return search->MergeSome(results); };
  query.reply = [search](protocol::ReplyWriter& reply, std::vector<ShardResult>&, std::string_view warning) {
    search->ReplyCombined(reply, warning);
  };
  AskShards(ctx, *index, std::move(query));
}

}  // namespace

void HybridShard(CommandContext& ctx, const ShardCall& call) {
  const auto search = std::make_shared<HybridSearch>(ctx, call.index);
  if (search->Parse(ctx, call.arguments)) HybridSearch::Run(ctx, search, call);
}

std::span<const CommandRow> HybridCommands() {
  static constexpr CommandRow kCommands[] = {
      SearchCommand("ft.hybrid", -7, kReadOnly, Hybrid, "Combines the rankings of a text query and a vector query."),
  };
  return kCommands;
}

}  // namespace tessera::search
