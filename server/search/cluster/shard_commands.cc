// The internal commands that other nodes send: the answering side of shards.h, and the shared catalogue.
#include <algorithm>
#include <utility>

#include "cluster/core.h"
#include "server/cluster/shards/part.h"
#include "server/cluster/shards/shared_catalog.h"
#include "server/execution/execution_unit.h"
#include "server/search/cluster/shards.h"
#include "server/search/cluster/synonyms.h"
#include "server/search/commands/commands.h"
#include "server/search/indexes/deletion.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

enum ShardArgument : uint8_t {
  kShardTask = 1,
  kShardIndex,
  kShardDefinitionHash,
  kShardEnvelope,
  kShardTaskArguments = kShardEnvelope + shards::Envelope::kArguments,
};

struct NamedTask {
  std::string_view name;
  void (*run)(CommandContext& ctx, const ShardCall& call);
  bool may_run_at_once = true;
};

constexpr NamedTask kQueryTasks[] = {
    {"SEARCH", SearchShard},       {"AGGREGATE", AggregateShard}, {"HYBRID", HybridShard},
    {"SPELLCHECK", SpellingShard}, {"TAGVALS", TagValuesShard},   {"INFO", InfoShard},
};

// A query's own arguments are followed by DIALECT and TIMEOUT, so they cannot be taken for the request.
Profiling ProfilingOf(Arguments arguments) {
  if (arguments.size() < 2 || arguments.back() != kProfileRequest) return Profiling::kNone;
  return arguments[arguments.size() - 2] == kProfileRequest ? Profiling::kLimited : Profiling::kFull;
}

aggregate::Value WithShardId(const aggregate::Value& profile, const cluster::NodeId& id) {
  aggregate::Row items = {aggregate::Value::String("Shard ID"), aggregate::Value::String(id.str())};
  items.insert(items.end(), profile.items->begin(), profile.items->end());
  return aggregate::Value::Map(std::move(items));
}

Resumable WriteShardResult(protocol::ReplyWriter& reply, const shards::ShardPart& part, ShardResult result,
                           cluster::NodeId self) {
  const size_t pairs = result.rows.size() + result.profiles.size();
  if (!part.BeginReply(reply, kResultRows + 2 * pairs + (result.expansions_cut ? 1 : 0))) co_return;
  reply.Integer(static_cast<int64_t>(result.total));
  reply.Integer(result.timed_out ? 1 : 0);
  for (Every every(16); ShardRow& row : result.rows) {
    reply.Bulk(std::exchange(row.key, {}));
    reply.Bulk(aggregate::EncodeRow(std::exchange(row.values, {})));
    if (every.IsDue()) co_yield {};
  }
  for (const aggregate::Value& profile : result.profiles) {
    reply.Integer(0);
    reply.Bulk(aggregate::EncodeRow({WithShardId(profile, self)}));
  }
  if (result.expansions_cut) reply.Integer(1);
}

void RunTask(CommandContext& ctx, const NamedTask& task) {
  if (ctx.argv.size() <= kShardTaskArguments) return ctx.reply.Error(kSyntaxError);
  shards::ShardPart part;
  if (const Error error = part.Begin(ctx.services.shards, shards::Envelope::Parse(ctx.argv.subspan(kShardEnvelope))))
    return ctx.reply.Error(error.text());
  const cluster::NodeId self = ctx.services.shards.in_cluster() ? ctx.services.shards.core().self() : cluster::NodeId();
  if (part.empty()) return WriteShardResult(ctx.reply, part, {}, self).RunToEnd();

  const std::string_view name = ctx.argv[kShardIndex];
  if (protocol::ParseUint64(ctx.argv[kShardDefinitionHash]) != StateOf(ctx.services).shared_indexes.Hash(name))
    return ctx.reply.Error("TRYAGAIN The index's definition has not reached every shard");
  // FT.INFO does not keep a temporary index alive.
  const std::shared_ptr<LiveIndex> unused = task.run == InfoShard ? CatalogOf(ctx.services).Find(name) : nullptr;
  const ShardCall call = {
      .index = unused != nullptr ? unused : IndexOrError(ctx, name),
      .arguments = ctx.argv.subspan(kShardTaskArguments),
      .key_filter = [part](std::string_view key) { return part.Includes(key); },
      .moving = part.moving(),
      .profiling = ProfilingOf(ctx.argv.subspan(kShardTaskArguments)),
      .done = [part, self](protocol::ReplyWriter& reply,
                           const ShardResult& result) { WriteShardResult(reply, part, result, self).RunToEnd(); },
      .done_in_steps = [part, self](
                           protocol::ReplyWriter& reply,
                           ShardResult& result) { return WriteShardResult(reply, part, std::move(result), self); }};
  if (call.index == nullptr) return;

  // While slots move all the time, a query in slices would never see them at rest. A nested command runs at once.
  std::optional<ExecutionUnit::Nesting> at_once;
  if (part.at_once() && task.may_run_at_once) at_once.emplace(ctx.services.unit);
  task.run(ctx, call);
}

void FtShard(CommandContext& ctx) {
  const NamedTask* task = std::ranges::find(kQueryTasks, ctx.argv[kShardTask], &NamedTask::name);
  task == std::end(kQueryTasks) ? ctx.reply.Error(kSyntaxError) : RunTask(ctx, *task);
}

// Each slice is a new call with a new part. So the reply claims the slots that were here when no document was left.
void DeleteShard(CommandContext& ctx, const ShardCall& call) {
  if (const Error refusal = DeletionRefusal(ctx, *call.index)) return ctx.reply.Error(refusal.text());
  DeleteDocuments(ctx, *call.index) ? call.done(ctx.reply, {}) : CallAgainSoon(ctx, ctx.argv, call.index);
}

// Returns false if the change has to wait for another slice of a deletion.
bool DeleteDocumentsFirst(CommandContext& ctx, const shards::Change& change, Error& failure) {
  if (!change.entry.starts_with(kIndexLetter)) return true;
  const Indexes& indexes = CatalogOf(ctx.services).indexes();
  const auto found = indexes.find(std::string_view(change.entry).substr(1));
  if (found == indexes.end()) return true;
  const std::shared_ptr<LiveIndex> live = found->second;
  if (MayBlock(ctx) && IsDeleting(ctx, *live) && live->deletion.version != 0) {
    // A new index of this name must not get the old documents. Another node may pass the same drop on without DD.
    if (change.version != live->deletion.version) return false;
  } else if (!change.cascades) {
    return true;
  }
  if (Error refusal = DeletionRefusal(ctx, *live)) {
    failure = std::move(refusal);
    return true;
  }
  if (DeleteDocuments(ctx, *live)) return true;
  live->deletion.version = change.version;
  return false;
}

void FtApply(CommandContext& ctx) {
  if (!CheckWholeIndex(ctx, {.prefixes = {""}}, KeyUse::kDelete)) return;  // it can change any index
  if (ctx.argv[kShardTask] == kDeleteTask) return RunTask(ctx, {.run = DeleteShard, .may_run_at_once = false});
  if (ctx.argv[kShardTask] == kSynonymsTask) return ApplySynonyms(ctx);
  ctx.services.catalog.OnApply(ctx, [&ctx](const shards::Change& change, Error& failure) {
    if (DeleteDocumentsFirst(ctx, change, failure)) return true;
    CallAgainSoon(ctx, ctx.argv, nullptr);
    return false;
  });
  CatalogOf(ctx.services);  // so that it clears new dictionaries at the next FLUSHALL
}

void FtVersions(CommandContext& ctx) {
  if (ctx.argv[2] == kIsFlushedQuestion) return ctx.reply.Integer(StateOf(ctx.services).flushes.IsFlushed() ? 1 : 0);
  if (ctx.argv[2] == kEndFlushRequest) {
    if (!StateOf(ctx.services).flushes.End(ctx)) ctx.reply.Ok();
    return;
  }
  if (ctx.argv[2].starts_with(kIsIdleQuestion))
    return ctx.reply.Integer(StateOf(ctx.services).temporaries.IsIdle(ctx.argv[2].substr(kIsIdleQuestion.size())) ? 1
                                                                                                                  : 0);
  ctx.services.catalog.OnVersions(ctx);
}

}  // namespace

std::span<const CommandRow> ShardCommands() {
  constexpr uint64_t kInternal = kAdmin | kNoScript | kSystemCommand;
  static constexpr CommandRow kCommands[] = {
      With({.forwarding = Forwarding::kRefused},
           SearchCommand("ft._shard", -(kShardTaskArguments + 1), kReadOnly | kForNodes | kInternal, FtShard,
                         syntax::kShard, "Runs a part of a query for another node of the cluster.")),
      // It has no flag kWrite, because a node must take definitions also while it refuses writes to keys.
      InCategory(kAclWrite, With({.forwarding = Forwarding::kRefused},
                                 SearchCommand("ft._apply", -5, kMayReplicate | kInternal, FtApply, syntax::kApply,
                                               "Takes definitions from another node of the cluster."))),
      With({.forwarding = Forwarding::kRefused},
           SearchCommand("ft._versions", 3, kReadOnly | kForNodes | kInternal, FtVersions, syntax::kVersions,
                         "Compares definitions with another node of the cluster.")),
  };
  return kCommands;
}

}  // namespace tessera::search
