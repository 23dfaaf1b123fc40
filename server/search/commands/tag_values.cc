// FT.TAGVALS.
#include <algorithm>
#include <utility>

#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/engine/tag_scan.h"
#include "server/search/options.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

constexpr size_t kTagsBetweenPauses = 256;

class TagValuesTask final : public TaskWithLongReply {
 public:
  TagValuesTask(const Field& field, const ShardCall& call, std::function<bool(std::string_view)> accepts,
                ByteBudget& budget)
      : index_(call.index->index),
        scan_(index_.schema().IndexOf(field), std::move(accepts), budget),
        done_(call.done_in_steps) {}

  bool Step(const Pause& pause) override { return scan_.Step(index_, pause); }
  Resumable ReplyInSteps(protocol::ReplyWriter& reply, bool /*timed_out*/) override {
    return done_ ? ReplyAsShard(reply) : ReplyToClient(reply);
  }

 private:
  Resumable ReplyToClient(protocol::ReplyWriter& reply) {
    reply.Set(std::ssize(scan_.tags()));
    for (Every every(kTagsBetweenPauses); !scan_.tags().empty(); scan_.tags().pop_front()) {
      reply.Bulk(scan_.tags().front());
      if (every.IsDue()) co_yield {};
    }
  }

  Resumable ReplyAsShard(protocol::ReplyWriter& reply) {
    ShardResult result;
    result.rows.reserve(scan_.tags().size());
    for (Every every(kTagsBetweenPauses); !scan_.tags().empty(); scan_.tags().pop_front()) {
      result.rows.emplace_back().key = std::move(scan_.tags().front());
      if (every.IsDue()) co_yield {};
    }
    for (Resumable writing = done_(reply, result); writing.Next();) co_yield {};
  }

  const Index& index_;
  TagScan scan_;
  const std::function<Resumable(protocol::ReplyWriter&, ShardResult&)> done_;  // empty if this node has all keys
};

Resumable ReplyTagValues(protocol::ReplyWriter& reply, std::span<const ShardResult> results) {
  Every every(kTagsBetweenPauses);
  std::vector<std::string_view> tags;
  for (const ShardResult& result : results) {
    tags.reserve(tags.size() + result.rows.size());
    for (const ShardRow& row : result.rows) {
      tags.emplace_back(row.key);
      if (every.IsDue()) co_yield {};
    }
  }
  if (results.size() > 1)
    for (Resumable sort = SortInSteps(tags, std::less<>()); sort.Next();) co_yield {};
  const protocol::ReplyWriter::Deferred start = reply.Defer();
  int64_t count = 0;
  for (size_t i = 0; i < tags.size(); ++i) {
    if (i > 0 && tags[i] == tags[i - 1]) continue;
    reply.Bulk(tags[i]);
    ++count;
    if (every.IsDue()) co_yield {};
  }
  reply.EndSet(start, count);
}

void FtTagVals(CommandContext& ctx) {
  const auto live = IndexOrError(ctx, ctx.argv[1]);
  if (live == nullptr) return;
  if (!SpansShards(ctx.services)) return TagValuesShard(ctx, {.index = live, .arguments = ctx.argv.subspan(2)});
  ShardQuery query = {
      .task = "TAGVALS", .arguments = {std::string(ctx.argv[2])}, .timeout_ms = SettingsOf(ctx.config).timeout_ms};
  query.budget = std::make_shared<RequestBudget>(ctx);
  query.reply_in_steps = [](protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view) {
    return ReplyTagValues(reply, results);
  };
  AskShards(ctx, *live, std::move(query));
}

}  // namespace

void TagValuesShard(CommandContext& ctx, const ShardCall& call) {
  const Field* field = call.index->schema().Find(call.arguments[0]);
  if (field == nullptr) return ctx.reply.Error("No such field");
  if (field->type != FieldType::kTag) return ctx.reply.Error("Not a tag field");
  std::function<bool(std::string_view)> accepts = PermittedKeys(ctx);
  if (call.key_filter)
    accepts = [readable = std::move(accepts), filter = call.key_filter](std::string_view key) {
      return filter(key) && (!readable || readable(key));
    };
  const auto budget = std::make_shared<RequestBudget>(ctx);
  // The reply has no place for a warning, so a timeout always fails.
  RunOnIndex(ctx, call.index, {.timeout_ms = SettingsOf(ctx.config).timeout_ms}, budget,
             std::make_shared<TagValuesTask>(*field, call, std::move(accepts), *budget),
             call.index->schema().IndexOf(*field) + 1U);
}

std::span<const CommandRow> TagValuesCommands() {
  static constexpr CommandRow kCommands[] = {
      InCategory(kAclDangerous,
                 SearchCommand("ft.tagvals", 3, kReadOnly, FtTagVals, syntax::kTagValues,
                               "Returns the distinct values of a TAG field.", "O(N), where N is the number of values")),
  };
  return kCommands;
}

}  // namespace tessera::search
