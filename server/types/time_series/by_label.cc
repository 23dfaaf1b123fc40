// Runs a LabelQuery on this node or, in a cluster, on every shard (server/shards/query.h).
//
//   TS._SHARD PART ENVELOPE command arguments...  ->  [CLAIM, series...]
//   TS._SHARD command arguments...                ->  [slot bitmap, series...]
//
// A series is [key, [name, value ...], packed times, packed values]. Older nodes know only the second form.
#include <algorithm>
#include <cstring>
#include <memory>
#include <utility>

#include "server/acl/users.h"
#include "server/shards/part.h"
#include "server/shards/query.h"
#include "server/types/time_series/label_index.h"
#include "server/types/time_series/label_query.h"
#include "server/values/types.h"

namespace tessera::time_series {
namespace {

constexpr std::string_view kPartForm = "PART";
constexpr CommandRow kReader = {.name = "ts.mget", .arity = 2, .flags = kReadOnly, .keys = kReadsKey};

// For the parsed query, where each value of a list becomes a string. Returns false after an error reply.
bool HoldArguments(CommandContext& ctx, RequestBudget& budget) {
  for (const std::string_view argument : ctx.argv)
    budget.Take(argument.size() +
                (1 + static_cast<size_t>(std::ranges::count(argument, ','))) * 2 * sizeof(std::string));
  return budget.Check(ctx.reply);
}

// `part` is optional. Returns false after an error reply.
bool FindOnThisNode(CommandContext& ctx, const LabelQuery& query, const shards::ShardPart* part, Found& found,
                    RequestBudget& budget) {
  if (part != nullptr && part->empty()) return true;
  uint64_t values = 0;
  for (std::string& key : ctx.services.types.StateOf<LabelIndex>(kType).Find(ctx.session.db, query.matchers)) {
    if (part != nullptr && !part->Includes(key)) continue;
    const Series* series = PeekSeries(ctx, key);
    if (series == nullptr) continue;
    Rows rows = query.reads_samples() ? QuerySeries(ctx, key, *series, query.range, budget) : Rows();
    if (query.range.with_empty && (values += rows.values.size()) > kEmptyBucketsMax) budget.Fail(kTooManyBuckets);
    if (!query.exclude_empty || rows.size() > 0) {
      budget.Take(query.BytesOf(key, series->labels()));
      found[std::move(key)] = {series->labels(), std::move(rows)};
    }
    if (!budget.Check(ctx.reply)) return false;
  }
  return true;
}

// As in Redis, samples need access to every key that matches. Lists of names leave the other keys out.
// `command` is the ACL number of the client's command, which is judged as if it named each key.
bool ApplyKeyPatterns(Session& session, size_t command, protocol::ReplyWriter& reply, const LabelQuery& query,
                      Found& found) {
  if (session.user->unlimited()) return true;
  acl::Request request;
  const size_t denied = std::erase_if(found, [&](const auto& entry) {
    const std::string_view argv[] = {kReader.name, entry.first};
    request.Begin(command, kReader, argv, session.db);
    return !session.user->Judge(request).allowed();
  });
  if (denied == 0 || !query.reads_samples()) return true;
  reply.Error(
      "ERR TSDB: current user doesn't have read permission to one or more keys that match the specified filter");
  return false;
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
      : session_(ctx.session),
        command_(ctx.services.users.NumberOf(ctx.row)),
        query_(std::move(query)),
        budget_(std::move(budget)) {}

  Error Begin(shards::ShardTask& /*task*/) override {
    found_.clear();
    return {};
  }

  // A series that two nodes report is kept once, by its key.
  bool Add(std::span<protocol::Reply> results, bool /*moving*/) override {
    for (const protocol::Reply& entry : results) {
      if (entry.elements.size() != 4) return false;
      FoundSeries series = {.rows = {std::max<size_t>(1, query_.range.aggregators.size()),
                                     Unpacked<int64_t>(entry.elements[2].text),
                                     Unpacked<double>(entry.elements[3].text)}};
      if (series.rows.values.size() != series.rows.size() * series.rows.width) return false;
      const std::vector<protocol::Reply>& labels = entry.elements[1].elements;
      for (size_t i = 0; i + 1 < labels.size(); i += 2) series.labels.emplace_back(labels[i].text, labels[i + 1].text);
      const size_t row_bytes = entry.elements[2].text.size() + entry.elements[3].text.size();
      if (!budget_->Take(query_.BytesOf(entry.elements[0].text, series.labels) + row_bytes)) break;
      found_.emplace(entry.elements[0].text, std::move(series));
    }
    return true;
  }

  void Reply(protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
    if (outcome.error) return reply.Error(TextOf(outcome.error));
    if (ApplyKeyPatterns(session_, command_, reply, query_, found_)) query_.Reply(reply, found_, *budget_);
  }

 private:
  Session& session_;
  const size_t command_;
  const LabelQuery query_;
  const std::shared_ptr<RequestBudget> budget_;
  Found found_;
};

void QueryAllShards(CommandContext& ctx, LabelQuery query, const std::shared_ptr<RequestBudget>& budget) {
  constexpr int64_t kTimeoutMs = 10'000;
  shards::ShardTask task = {.name = {"TS._SHARD", std::string(kPartForm)},
                            .arguments = {ctx.argv.begin(), ctx.argv.end()},
                            .db = ctx.session.db,
                            .timeout_ms = kTimeoutMs,
                            .all_keys = true,  // see ApplyKeyPatterns
                            .budget = budget};
  task.arguments[0] = ctx.row.name;
  task.older_form = task.arguments;
  task.older_form.insert(task.older_form.begin(), "TS._SHARD");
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
  if (ctx.services.shards.AwaitsFirstCopy())
    return ctx.reply.Error("TRYAGAIN TSDB: this replica has not received its primary's data yet");
  Found found;
  if (FindOnThisNode(ctx, query, nullptr, found, *budget) &&
      ApplyKeyPatterns(ctx.session, ctx.services.users.NumberOf(ctx.row), ctx.reply, query, found))
    query.Reply(ctx.reply, found, *budget);
}

void QueryShard(CommandContext& ctx) {
  const bool older = ctx.argv[1] != kPartForm;
  const size_t command = older ? 1 : 2 + shards::Envelope::kArguments;
  if (command >= ctx.argv.size()) return ctx.reply.Error(kSyntaxError);
  shards::ShardPart part;
  if (const Error error =
          part.Begin(ctx.services.shards, older ? shards::Envelope() : shards::Envelope::Parse(ctx.argv.subspan(2))))
    return ctx.reply.Error(error.text());
  RequestBudget budget(ctx);
  if (!HoldArguments(ctx, budget)) return;
  protocol::ArgReader args(ctx.argv, command + 1);
  const LabelQuery query = LabelQuery::Parse(ctx.argv[command], args);
  if (!args.ok()) return ctx.reply.Error(args.error());
  // An older source claims its migrating slots, and relies on the target to report the series that it has imported.
  Found found;
  if (!FindOnThisNode(ctx, query, older ? nullptr : &part, found, budget) ||
      !ApplyKeyPatterns(ctx.session, ctx.services.users.NumberOf(ctx.row), ctx.reply, query, found))
    return;
  if (older) {
    ctx.reply.Array(static_cast<int64_t>(1 + found.size()));
    ctx.reply.Bulk(shards::EncodeSlots(part.slots()));
  } else if (!part.BeginReply(ctx.reply, found.size())) {
    return;
  }
  WriteSeries(ctx.reply, found);
}

}  // namespace tessera::time_series
