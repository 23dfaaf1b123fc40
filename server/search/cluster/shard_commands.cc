// FT._SHARD: runs a task on this shard for the node that a client has asked.
#include <algorithm>
#include <map>
#include <utility>

#include "cluster/base/slot.h"
#include "protocol/glob.h"
#include "server/cluster/cluster_shell.h"
#include "server/execution/execution_unit.h"
#include "server/search/cluster/shard_protocol.h"
#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

using aggregate::Value;

struct ShardTask {
  std::string_view name;
  void (*run)(CommandContext& ctx, const ShardCall& call);
};

constexpr ShardTask kShardTasks[] = {
    {"SEARCH", SearchShard},       {"AGGREGATE", AggregateShard}, {"HYBRID", HybridShard},
    {"SPELLCHECK", SpellingShard}, {"TAGVALS", TagValuesShard},   {"INFO", InfoShard},
};

// The slots that one reply is about.
struct SlotScope {
  enum class Kind : uint8_t { kStable, kMigrating, kImporting };

  // The slots of this scope that the node can answer for at the moment.
  cluster::SlotSet Covered(const cluster::Core& core) const {
    if (!core.me().is(cluster::kPrimary)) return {};
    if (kind == Kind::kMigrating) return core.me().slots & core.Migrating();
    // The target of an atomic migration may already take writes for slots in transit.
    const cluster::SlotSet settled = core.me().slots & ~core.Migrating() & ~core.InTransit();
    if (kind == Kind::kStable) return settled;
    // A higher epoch may mean that the slots were here and have gone back.
    const cluster::NodeView* from = core.Find(source);
    return imports & (from != nullptr && from->config_epoch <= source_epoch ? settled | from->slots : settled);
  }

  Kind kind = Kind::kStable;
  cluster::SlotSet imports;
  std::string source;
  uint64_t source_epoch = 0;
};

std::optional<SlotScope> ParseSlotScope(std::string_view name, std::string_view imports) {
  SlotScope scope;
  if (name == "STABLE") return scope;
  scope.kind = SlotScope::Kind::kMigrating;
  if (name == "MIGRATING") return scope;
  const std::optional<aggregate::Row> row = aggregate::DecodeRow(imports);
  if (name != "IMPORTING" || !row || row->size() != 3) return std::nullopt;
  return SlotScope{SlotScope::Kind::kImporting, DecodeSlots((*row)[0].text), (*row)[1].text,
                   protocol::ParseUint64((*row)[2].text).value_or(0)};
}

std::string EncodeTargets(const cluster::Core& core, const cluster::SlotSet& migrating) {
  if (migrating.none()) return {};
  std::map<cluster::NodeId, cluster::SlotSet> by_target;
  for (size_t slot = 0; slot < migrating.size(); ++slot)
    if (migrating[slot]) by_target[core.MigratingTo(static_cast<cluster::Slot>(slot))->id].set(slot);
  aggregate::Row row;
  for (const auto& [target, slots] : by_target) {
    if (target == core.self()) continue;
    row.push_back(Value::String(target.str()));
    row.push_back(
        Value::String(aggregate::EncodeRow({Value::String(EncodeSlots(slots)), Value::String(core.self().str()),
                                            Value::String(std::to_string(core.me().config_epoch))})));
  }
  return aggregate::EncodeRow(row);
}

void WriteShardResult(protocol::ReplyWriter& reply, const cluster::SlotSet& slots, std::string_view targets,
                      const ShardResult& result) {
  reply.Array(kReplyRows + 2 * static_cast<int64_t>(result.rows.size()));
  reply.Bulk(EncodeSlots(slots));
  reply.Bulk(targets);
  reply.Integer(static_cast<int64_t>(result.total));
  reply.Integer(result.timed_out ? 1 : 0);
  for (const ShardRow& row : result.rows) {
    reply.Bulk(row.key);
    reply.Bulk(aggregate::EncodeRow(row.values));
  }
}

void AnswerForShard(CommandContext& ctx) {
  if (ctx.services.cluster == nullptr) return ctx.reply.Error("ERR This instance has cluster support disabled");
  const cluster::Core& core = ctx.services.cluster->core();
  const ShardTask* task = std::ranges::find(kShardTasks, ctx.argv[kShardTask], &ShardTask::name);
  const std::optional<SlotScope> scope = ParseSlotScope(ctx.argv[kShardScope], ctx.argv[kShardImports]);
  std::optional<aggregate::Row> patterns = aggregate::DecodeRow(ctx.argv[kShardPatterns]);
  if (task == std::end(kShardTasks) || !scope || !patterns) return ctx.reply.Error(kSyntaxError);

  if (core.ComparesWithReplicas())
    return ctx.reply.Error("LOADING This node has restarted, and a replica may have more data");
  const cluster::SlotSet slots = scope->Covered(core);
  if (scope->kind == SlotScope::Kind::kImporting && slots != scope->imports) return ctx.reply.Error(kSlotsMovedError);
  if (slots.none()) return WriteShardResult(ctx.reply, slots, "", {});

  const std::string_view name = ctx.argv[kShardIndex];
  if (protocol::ParseUint64(ctx.argv[kShardDefinitionHash]) != StateOf(ctx.services).definitions.HashOfIndex(name))
    return ctx.reply.Error(kOtherDefinitionError);
  ShardCall call;
  call.index = IndexOrError(ctx, name);
  if (call.index == nullptr) return;
  call.arguments = ctx.argv.subspan(kShardTaskArguments);
  call.moving = scope->kind != SlotScope::Kind::kStable;
  call.key_filter = [slots, patterns = std::move(*patterns)](std::string_view key) {
    const auto allows = [key](const Value& glob) { return glob.text == "*" || protocol::GlobMatch(glob.text, key); };
    return slots[cluster::SlotOf(key)] && std::ranges::any_of(patterns, allows);
  };
  const std::string targets = scope->kind == SlotScope::Kind::kMigrating ? EncodeTargets(core, slots) : "";
  call.done = [&core, scope = *scope, slots, targets](protocol::ReplyWriter& reply, const ShardResult& result) {
    if ((slots & ~scope.Covered(core)).any()) return reply.Error(kSlotsMovedError);
    WriteShardResult(reply, slots, targets, result);
  };

  // While slots move all the time, a query in slices would never see them at rest. A nested command runs at once.
  std::optional<ExecutionUnit::Nesting> at_once;
  if (ctx.argv[kShardPace] == "AT-ONCE") at_once.emplace(ctx.services.unit);
  task->run(ctx, call);
}

}  // namespace

std::span<const CommandRow> ShardCommands() {
  static constexpr CommandRow kCommands[] = {
      SearchCommand("ft._shard", -(kShardTaskArguments + 1), kReadOnly | kAdmin | kNoScript | kSystemCommand,
                    AnswerForShard, "Runs a part of a query for another node of the cluster."),
  };
  return kCommands;
}

}  // namespace tessera::search
