#include "server/search/cluster/fan_out.h"

#include <utility>

#include "server/execution/execution_unit.h"
#include "server/search/cluster/shards.h"

namespace tessera::search {
namespace {

using aggregate::Value;

// The values of a SearchRow on their way to another node. The names and values of its fields follow, and then any
// explanation.
enum SearchColumn : uint8_t { kScore, kKnnDistance, kSequence, kSortKind, kSortNumber, kSortText, kPayload, kFields };

ShardRow ToShardRow(SearchRow row) {
  aggregate::Row values = {Value::Number(row.score),
                           Value::Number(row.knn_distance),
                           Value::Number(static_cast<double>(row.sequence)),
                           Value::Number(static_cast<int>(row.sort_key.kind)),
                           Value::Number(row.sort_key.number),
                           Value::String(std::move(row.sort_key.text)),
                           row.payload ? Value::String(std::move(*row.payload)) : Value()};
  values.reserve(kFields + 2 * row.fields.size());
  for (auto& [name, text] : row.fields) {
    values.push_back(Value::String(std::move(name)));
    values.push_back(Value::String(std::move(text)));
  }
  if (row.details != nullptr) values.push_back(row.details->explanation);
  return {std::move(row.key), std::move(values)};
}

uint64_t CountIn(const Value& value) {
  return value.number >= 0 && value.number < 0x1p63 ? static_cast<uint64_t>(value.number) : 0;
}

SearchRow ToSearchRow(ShardRow from) {
  aggregate::Row& values = from.values;
  values.resize(std::max<size_t>(values.size(), kFields));
  SearchRow row;
  row.key = std::move(from.key);
  row.score = values[kScore].number;
  row.knn_distance = values[kKnnDistance].number;
  row.sequence = CountIn(values[kSequence]);
  row.sort_key = {static_cast<SortKey::Kind>(CountIn(values[kSortKind])), values[kSortNumber].number,
                  std::move(values[kSortText].text)};
  if (!values[kPayload].absent()) row.payload = std::move(values[kPayload].text);
  for (size_t i = kFields; i + 1 < values.size(); i += 2)
    row.fields.emplace_back(std::move(values[i].text), std::move(values[i + 1].text));
  if ((values.size() - kFields) % 2 != 0) row.details = std::make_shared<HitDetails>(HitDetails{values.back(), {}});
  return row;
}

Resumable ReplyMerged(protocol::ReplyWriter& reply, const SearchRequest& request, std::vector<ShardResult>& results,
                      std::string_view warning) {
  const QueryProfile* const profile = request.query.options.profile.get();
  const int64_t received_us = profile != nullptr ? MonotonicUs() : 0;
  SearchResult whole;
  whole.warning = warning;
  for (ShardResult& result : results) {
    whole.total += result.total;
    for (Every every(16); ShardRow& row : result.rows) {
      whole.rows.push_back(ToSearchRow(std::move(row)));
      if (every.IsDue()) co_yield {};
    }
  }
  for (Resumable merge = MergeSearchRows(request, whole); merge.Next();) co_yield {};
  if (profile != nullptr) {
    whole.profiles = TakeProfiles(results);
    whole.merge_profile = DescribeSearchMerge(*profile, received_us);
  }
  for (Resumable writing = ReplySearch(reply, request, whole); writing.Next();) co_yield {};
}

Resumable ReplyPart(protocol::ReplyWriter& reply, const ShardCall& call, const SearchRequest& request,
                    SearchResult& part) {
  ShardResult result;
  result.total = part.total;
  result.timed_out = part.timed_out;
  result.expansions_cut = *request.query.options.expansions_cut;
  result.profiles = std::move(part.profiles);
  result.rows.reserve(part.rows.size());
  for (Every every(16); !part.rows.empty(); part.rows.pop_front()) {
    result.rows.push_back(ToShardRow(std::move(part.rows.front())));
    if (every.IsDue()) co_yield {};
  }
  for (Resumable writing = call.done_in_steps(reply, result); writing.Next();) co_yield {};
}

}  // namespace

bool FanOutSearch(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, Arguments from_query_on,
                  const SearchRequest& request) {
  if (!SpansShards(ctx.services)) return false;
  ShardQuery query = ShardQueryFor("SEARCH", from_query_on, request);
  query.reply_in_steps = [request](protocol::ReplyWriter& reply, std::vector<ShardResult>& results,
                                   std::string_view warning) { return ReplyMerged(reply, request, results, warning); };
  AskShards(ctx, *index, std::move(query));
  return true;
}

void SearchShard(CommandContext& ctx, const ShardCall& call) {
  const int64_t start_us = MonotonicUs();
  SearchRequest request;
  if (const std::string error = ParseSearch(call.arguments, call.index->schema(), ctx, request); !error.empty())
    return ctx.reply.Error(error);
  StartProfile(ctx.config, call.profiling, start_us, call.index->index, request);
  request.key_filter = call.key_filter;
  if (call.moving) request.limit = UINT32_MAX;
  RunSearch(ctx, call.index, std::move(request), SearchScope::kPart,
            [call](protocol::ReplyWriter& reply, const SearchRequest& ended, SearchResult& part) {
              return ReplyPart(reply, call, ended, part);
            });
}

IndexCounts CountsOf(const LiveIndex& live) {
  return {live.index.size(), live.failures.count, live.backfilling, live.scan_paused};
}

bool FanOutInfo(CommandContext& ctx, const LiveIndex& index,
                std::function<void(protocol::ReplyWriter&, const IndexCounts&)> reply) {
  // Programs also use FT.INFO to read the definition, so it works without the other shards.
  if (!SpansShards(ctx.services) || ctx.services.unit.nested()) return false;
  ShardQuery query = {.task = "INFO", .arguments = {""}, .timeout_ms = 1, .some_shards = true};
  query.reply = [reply = std::move(reply)](protocol::ReplyWriter& out, std::vector<ShardResult>& results,
                                           std::string_view) {
    IndexCounts counts;
    for (const ShardResult& result : results) {
      if (result.rows.empty() || result.rows[0].values.size() < 2) continue;
      counts.documents += result.total;
      counts.failures += CountIn(result.rows[0].values[0]);
      counts.backfilling |= result.rows[0].values[1].IsTrue();
      counts.scan_paused |= result.rows[0].values.size() > 2 && result.rows[0].values[2].IsTrue();
    }
    reply(out, counts);
  };
  AskShards(ctx, index, std::move(query));
  return true;
}

void InfoShard(CommandContext& ctx, const ShardCall& call) {
  if (call.moving) return call.done(ctx.reply, {});
  ReplyAfterEarlierWrites(ctx, call.index, [live = call.index, done = call.done](protocol::ReplyWriter& reply) {
    const IndexCounts counts = CountsOf(*live);
    const aggregate::Row row = {Value::Number(static_cast<double>(counts.failures)), Value::Number(counts.backfilling),
                                Value::Number(counts.scan_paused)};
    done(reply, {.total = counts.documents, .rows = {{"", row}}});
  });
}

}  // namespace tessera::search
