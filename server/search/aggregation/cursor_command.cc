// FT.CURSOR. A read first computes the rows that it lacks, from this node's documents or from those of all shards.
#include <algorithm>

#include "server/acl/user.h"
#include "server/search/aggregation/rows.h"
#include "server/search/cluster/shards.h"
#include "server/search/error_codes.h"
#include "server/search/indexes/documents.h"
#include "server/search/state.h"
#include "server/store/read_ahead.h"

namespace tessera::search {
namespace {

class CursorRead final : public TaskWithLongReply {
 public:
  CursorRead(const CommandContext& ctx, std::shared_ptr<LiveIndex> live, std::shared_ptr<Cursor> cursor)
      : keyspace_(ctx.keyspace),
        cursors_(StateOf(ctx.services).cursors),
        live_(std::move(live)),
        cursor_(std::move(cursor)),
        readable_(PermittedKeys(ctx)) {}

  bool Step(const Pause& pause) override {
    for (Pacer pacer(pause, 16); cursor_->needs_rows() && !stopped_;) {
      store::ReadKeysAhead(keyspace_, 0, cursor_->rest.keys.begin(), cursor_->rest.keys.end(), std::identity());
      AddRow(cursor_->TakeKey());
      if (pacer.ShouldPause()) return false;
    }
    return true;
  }
  void Stop() override { stopped_ = true; }
  Resumable ReplyInSteps(protocol::ReplyWriter& reply, bool timed_out) override {
    return cursors_.Read(reply, cursor_, timed_out ? kTimeoutError : "");
  }

  // `results` has the rows of the cursor's next `keys` keys.
  Resumable ReplyWithRows(protocol::ReplyWriter& reply, size_t keys, std::vector<ShardResult>& results,
                          std::string_view warning) {
    // A partial result does not show which keys are still to be read.
    if (std::ranges::any_of(results, &ShardResult::timed_out)) {
      reply.Error(kTimeoutError);
      co_return;
    }
    for (; keys > 0; --keys) cursor_->TakeKey();
    for (ShardResult& result : results) {
      for (ShardRow& row : result.rows) {
        row.values.resize(cursor_->rows->width());
        cursor_->rows->Push(std::move(row.values));
        co_yield {};
      }
    }
    for (Resumable read = cursors_.Read(reply, cursor_, warning); read.Next();) co_yield {};
  }

 private:
  void AddRow(const std::string& key) {
    aggregate::Pipeline& pipeline = *cursor_->rows;
    const Schema& schema = live_->schema();
    if (readable_ && !readable_(key)) return;
    if (!NeedsDocuments(pipeline) && !OpenDocument(keyspace_, key, schema.on, pipeline.budget())) return;
    aggregate::Row row(pipeline.width());
    {
      const ByteBudget::Scope scope(pipeline.budget());  // the stage that keeps the row takes it again
      if (!LoadRow(keyspace_, schema, pipeline, key, cursor_->rest.dialect, row)) return;
    }
    pipeline.Push(std::move(row));
  }

  store::Keyspace& keyspace_;
  Cursors& cursors_;
  const std::shared_ptr<LiveIndex> live_;
  const std::shared_ptr<Cursor> cursor_;
  const CursorUse use_{cursor_};
  const std::function<bool(std::string_view)> readable_;
  bool stopped_ = false;
};

// Repeats the aggregation for the next keys, wherever they are now. After an error the cursor still has these keys.
void ReadFromShards(CommandContext& ctx, const LiveIndex& live, const Cursor& cursor,
                    std::shared_ptr<CursorRead> read) {
  const CursorRest& rest = cursor.rest;
  const size_t keys = std::min(rest.keys.size(), cursor.options.rows_ahead());
  const std::string count = std::to_string(keys);
  std::vector<std::string_view> arguments(rest.arguments.begin(), rest.arguments.end());
  arguments.front() = "*";
  arguments.insert(arguments.end(), {"INKEYS", count});
  std::copy_n(rest.keys.begin(), keys, std::back_inserter(arguments));
  QueryRequest request = DefaultQueryRequest(ctx);
  request.timeout_ms = rest.limit.timeout_ms;
  request.some_shards = rest.some_shards;
  request.query.options.dialect = rest.dialect;
  ShardQuery query = ShardQueryFor("AGGREGATE", arguments, request);
  query.reply_in_steps = [read = std::move(read), keys](protocol::ReplyWriter& reply, std::vector<ShardResult>& results,
                                                        std::string_view warning) {
    return read->ReplyWithRows(reply, keys, results, warning);
  };
  AskShards(ctx, live, std::move(query));
}

}  // namespace

void FtCursor(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv);
  if (args.Check("GC")) return ctx.reply.Integer(0);  // idle cursors close on their own
  const bool reads = args.Check("READ");
  if (!reads && !args.Check("DEL")) args.Fail("Unknown subcommand");
  const std::string_view name = args.Next();
  const int64_t id = args.NextInt("Bad cursor ID");
  const int64_t count = reads && args.Check("COUNT") ? args.NextIntBetween(0, INT32_MAX, "Bad value for COUNT") : 0;
  args.ExpectEnd();
  if (!args.ok()) return ReplyError(ctx, args.error());
  const std::shared_ptr<LiveIndex> live = IndexOrError(ctx, name);
  if (live == nullptr) return;
  Cursors& cursors = StateOf(ctx.services).cursors;
  const std::shared_ptr<Cursor> cursor = cursors.Find(id, live->schema().name, ctx.session.user->name());
  if (cursor == nullptr)
    return ctx.reply.Error(reads ? "Cursor not found, id: " + std::to_string(id) : "Cursor does not exist");
  if (!reads) {
    cursors.Close(id);
    return ctx.reply.Ok();
  }
  if (cursor->in_use) return ctx.reply.Error("TRYAGAIN Another client is reading the cursor");
  if (count != 0) cursor->options.count = static_cast<size_t>(count);
  const auto read = std::make_shared<CursorRead>(ctx, live, cursor);
  if (cursor->needs_rows() && SpansShards(ctx.services)) return ReadFromShards(ctx, *live, *cursor, read);
  ctx.services.scheduler.Run(ctx, LongCommand(read, cursor->rest.limit, std::make_shared<ByteBudget>()));
}

}  // namespace tessera::search
