// FT.TAGVALS.
#include <set>
#include <utility>

#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/engine/tag_scan.h"
#include "server/search/options.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

class TagValuesTask final : public SlicedTask {
 public:
  TagValuesTask(const Field& field, const ShardCall& call, std::function<bool(std::string_view)> accepts,
                ByteBudget& budget)
      : index_(call.index->index),
        scan_(index_.schema().IndexOf(field), std::move(accepts), budget),
        done_(call.done) {}

  bool Step(const Pause& pause) override { return scan_.Step(index_, pause); }
  void Reply(protocol::ReplyWriter& reply, bool /*timed_out*/) override {
    ShardResult result;
    for (std::string& tag : scan_.tags()) result.rows.push_back({std::move(tag), {}});
    done_(reply, result);
  }

 private:
  const Index& index_;
  TagScan scan_;
  const std::function<void(protocol::ReplyWriter&, const ShardResult&)> done_;
};

void ReplyTagValues(protocol::ReplyWriter& reply, const ShardResult& result) {
  reply.Set(std::ssize(result.rows));
  for (const ShardRow& row : result.rows) reply.Bulk(row.key);
}

void FtTagVals(CommandContext& ctx) {
  const auto live = IndexOrError(ctx, ctx.argv[1]);
  if (live == nullptr) return;
  if (!SpansShards(ctx.services))
    return TagValuesShard(ctx, {.index = live, .arguments = ctx.argv.subspan(2), .done = ReplyTagValues});
  ShardQuery query = {
      .task = "TAGVALS", .arguments = {std::string(ctx.argv[2])}, .timeout_ms = SettingsOf(ctx.config).timeout_ms};
  query.budget = std::make_shared<RequestBudget>(ctx);
  query.reply = [](protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view) {
    std::set<std::string_view> tags;
    for (const ShardResult& result : results)
      for (const ShardRow& row : result.rows) tags.insert(row.key);
    reply.Set(std::ssize(tags));
    for (const std::string_view tag : tags) reply.Bulk(tag);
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
             std::make_shared<TagValuesTask>(*field, call, std::move(accepts), *budget));
}

std::span<const CommandRow> TagValuesCommands() {
  static constexpr CommandRow kCommands[] = {
      InCategory(kAclDangerous,
                 SearchCommand("ft.tagvals", 3, kReadOnly, FtTagVals, "Returns the distinct values of a TAG field.",
                               "O(N), where N is the number of values")),
  };
  return kCommands;
}

}  // namespace tessera::search
