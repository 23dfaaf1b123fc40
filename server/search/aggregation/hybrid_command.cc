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
#include "server/search/commands.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

using aggregate::Pipeline;
using aggregate::Row;
using aggregate::Value;

// The first columns of the pipeline. In a candidate's row, the two scores are the raw text score and the distance, and
// the combined score is the number that breaks ties.
enum HybridColumn : uint8_t { kKeyColumn, kCombinedColumn, kTextColumn, kVectorColumn, kNamedScoreColumns };

class HybridSearch final : public HitConsumer {
 public:
  HybridSearch(CommandContext& ctx, std::shared_ptr<LiveIndex> index)
      : services_(ctx.services), index_(std::move(index)), started_us_(ctx.now.mono_us) {}

  bool Parse(CommandContext& ctx, Arguments arguments) {
    std::string error = ParseHybrid(arguments, index_->schema(), ctx.config, request_);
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

  // Finds this node's candidates, and passes them to `call.done`.
  static void Run(CommandContext& ctx, const std::shared_ptr<HybridSearch>& self, ShardCall call) {
    HybridRequest& request = self->request_;
    request.text.key_filter = request.vector.key_filter = std::move(call.key_filter);
    self->done_ = std::move(call.done);
    self->timed_out_ = !RunQueryNow(ctx, self->index_, request.vector, [&](const Hit& hit) {
      Keep(self->nearest_, request.neighbours, hit.distances.back(), hit);
    });
    if (self->timed_out_ && !request.vector.partial) return ctx.reply.Error(kTimeoutError);
    RunQuery(ctx, self->index_, request.text, self);
  }

  void Add(const Hit& hit) override { Keep(best_text_, request_.window, -hit.score, hit); }

  void Finish(protocol::ReplyWriter& reply, bool timed_out) override {
    std::map<std::string, Row> rows;
    const auto add = [&](const Ranking& ranking, size_t column, double sign) {
      for (const auto& [order, key] : ranking) {
        Row& row = rows.try_emplace(key, pipeline_->width()).first->second;
        row[column] = Value::Number(sign * order.first);
        row[kCombinedColumn] = Value::Number(static_cast<double>(order.second));
      }
    };
    add(best_text_, kTextColumn, -1);
    add(nearest_, kVectorColumn, 1);
    ShardResult result;
    result.timed_out = timed_out || timed_out_;
    for (auto& [key, row] : rows) {
      LoadRow(services_.keyspace, index_->schema(), *pipeline_, key, request_.text.query.options.dialect, row);
      result.rows.push_back({key, std::move(row)});
    }
    done_(reply, result);
  }

  void Reply(protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view warning) {
    std::vector<ShardRow> rows;
    for (ShardResult& result : results) std::ranges::move(result.rows, std::back_inserter(rows));
    for (ShardRow& row : rows) row.values.resize(pipeline_->width());
    std::vector<double> combined(rows.size());
    const std::vector<size_t> by_text = Rank(rows, kTextColumn, combined);
    const std::vector<size_t> by_vector = Rank(rows, kVectorColumn, combined);
    if (request_.cursor) return ReplyCursors(reply, rows, by_text, by_vector);

    std::vector<size_t> order = by_text;
    for (const size_t i : by_vector)
      if (rows[i].values[kTextColumn].absent()) order.push_back(i);
    std::ranges::stable_sort(order, [&](size_t a, size_t b) { return combined[a] > combined[b]; });
    for (const size_t i : order) {
      Row& row = rows[i].values;
      row[kKeyColumn] = Value::String(rows[i].key);
      row[kCombinedColumn] = Value::Number(combined[i]);
      for (size_t j = 0; j < named_scores_.size(); ++j) row[kNamedScoreColumns + j] = row[named_scores_[j]];
      pipeline_->Push(std::move(row));
    }
    while (pipeline_->FinishSome()) {
    }
    if (!pipeline_->error().empty()) return reply.Error(pipeline_->error());
    reply.Map(4);
    reply.SimpleString("total_results");
    reply.Integer(static_cast<int64_t>(pipeline_->total()));
    reply.SimpleString("results");
    reply.Array(static_cast<int64_t>(pipeline_->output().size()));
    for (const Row& row : pipeline_->output()) ReplyRow(reply, *pipeline_, row);
    ReplyWarnings(reply, warning);
    reply.SimpleString("execution_time");
    reply.Double(static_cast<double>(std::max<int64_t>(1, MonotonicUs() - started_us_)) / 1000);
  }

 private:
  using Ranking = std::map<std::pair<double, uint64_t>, std::string>;  // the best key first

  static void Keep(Ranking& ranking, size_t size, double cost, const Hit& hit) {
    const std::pair order(std::isnan(cost) ? INFINITY : cost, hit.sequence);
    if (ranking.size() == size && order >= ranking.rbegin()->first) return;
    ranking.emplace(order, hit.key);
    if (ranking.size() > size) ranking.erase(std::prev(ranking.end()));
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
  std::vector<size_t> Rank(std::vector<ShardRow>& rows, size_t column, std::vector<double>& combined) const {
    const bool text = column == kTextColumn;
    std::vector<size_t> order;
    for (size_t i = 0; i < rows.size(); ++i)
      if (!rows[i].values[column].absent()) order.push_back(i);
    std::ranges::stable_sort(order, [&](size_t a, size_t b) {
      const int sign = aggregate::CompareForSorting(rows[a].values[column], rows[b].values[column]);
      if (sign != 0) return text ? sign > 0 : sign < 0;
      return aggregate::CompareForSorting(rows[a].values[kCombinedColumn], rows[b].values[kCombinedColumn]) < 0;
    });
    for (; order.size() > (text ? request_.window : request_.neighbours); order.pop_back())
      rows[order.back()].values[column] = {};
    for (size_t rank = 0; rank < order.size(); ++rank) {
      double& score = rows[order[rank]].values[column].number;
      if (!text) score = Similarity(score);
      const double share = request_.linear ? score * (text ? request_.alpha : request_.beta)
                                           : 1 / (request_.constant + static_cast<double>(rank + 1));
      if (std::isfinite(share)) combined[order[rank]] += share;
    }
    return order;
  }

  static void ReplyWarnings(protocol::ReplyWriter& reply, std::string_view warning) {
    reply.SimpleString("warnings");
    reply.Array(warning.empty() ? 0 : 1);
    if (!warning.empty()) reply.Bulk(warning);
  }

  // As in Redis, WITHCURSOR gives the two rankings separately.
  void ReplyCursors(protocol::ReplyWriter& reply, const std::vector<ShardRow>& rows, const std::vector<size_t>& by_text,
                    const std::vector<size_t>& by_vector) {
    Cursors& cursors = StateOf(services_).cursors;
    const auto open = [&](const std::vector<size_t>& order, size_t column) {
      const auto ranking =
          std::make_shared<Pipeline>(aggregate::Steps(), Pipeline::Source{.computed = {"__key", "__score"}});
      for (const size_t i : order) ranking->Push({Value::String(rows[i].key), rows[i].values[column]});
      return cursors.Open(reply, *request_.cursor, ranking);
    };
    const int64_t text = open(by_text, kTextColumn);
    const int64_t vector = text == 0 ? 0 : open(by_vector, kVectorColumn);
    if (vector == 0) return cursors.Close(text);
    reply.Map(3);
    reply.SimpleString("SEARCH");
    reply.Integer(text);
    reply.SimpleString("VSIM");
    reply.Integer(vector);
    ReplyWarnings(reply, "");
  }

  Services& services_;
  std::shared_ptr<LiveIndex> index_;
  int64_t started_us_;
  HybridRequest request_;
  std::unique_ptr<Pipeline> pipeline_;
  std::vector<size_t> named_scores_;  // the column that each YIELD_SCORE_AS copies
  Ranking best_text_, nearest_;
  bool timed_out_ = false;
  std::function<void(protocol::ReplyWriter&, const ShardResult&)> done_;
};

void Hybrid(CommandContext& ctx) {
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, ctx.argv[1]);
  if (index == nullptr) return;
  const auto search = std::make_shared<HybridSearch>(ctx, index);
  if (!search->Parse(ctx, ctx.argv.subspan(2))) return;
  if (SpansShards(ctx.services)) {
    ShardQuery query = ShardQueryFor("HYBRID", ctx.argv.subspan(2), search->request());
    query.reply = [search](protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view warning) {
      search->Reply(reply, results, warning);
    };
    return AskShards(ctx, *index, std::move(query));
  }
  ShardCall call;
  call.done = [raw = search.get()](protocol::ReplyWriter& reply, const ShardResult& result) {
    std::vector<ShardResult> results = {result};
    raw->Reply(reply, results, result.timed_out ? kTimeoutError : "");
  };
  HybridSearch::Run(ctx, search, std::move(call));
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
