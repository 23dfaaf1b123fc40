// CLUSTER subcommands about single slots: what they hold and what their keys take, and emptying one.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <vector>

#include "cluster/core.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_migration.h"
#include "server/commands/cluster/cluster.h"
#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/execution/execution_unit.h"
#include "server/records/key_usage.h"

namespace tessera::cluster_commands {
namespace {

using protocol::EqualsIgnoreCase;

constexpr std::string_view kInvalidSlot = "ERR Invalid or out of range slot";

std::optional<uint16_t> ReadSlot(CommandContext& ctx, std::string_view text) {
  const auto slot = protocol::ParseInt64(text);
  if (slot && *slot >= 0 && *slot < cluster::kSlotCount) return static_cast<uint16_t>(*slot);
  ctx.reply.Error(kInvalidSlot);
  return std::nullopt;
}

// ---- SLOT-STATS

// The statistics of a slot, in order. cluster-slot-stats-enabled selects those that are counted.
struct SlotMetric {
  std::string_view name;
  uint8_t flag;  // 0: always
};
constexpr SlotMetric kMetrics[] = {{"key-count", 0},
                                   {"memory-bytes", config::kSlotMemory},
                                   {"cpu-usec", config::kSlotTime},
                                   {"network-bytes-in", config::kSlotTraffic},
                                   {"network-bytes-out", config::kSlotTraffic}};
using Values = std::array<uint64_t, std::size(kMetrics)>;

Values ValuesOf(CommandContext& ctx, uint16_t slot) {
  const std::vector<CommandCost>& costs = ctx.services.key_usage.slots;
  const CommandCost cost = costs.empty() ? CommandCost() : costs[slot];
  return {ctx.keyspace.CountInSlot(slot), ctx.keyspace.BytesInSlot(slot), cost.us, cost.bytes_in, cost.bytes_out};
}

bool IsCounted(const CommandContext& ctx, const SlotMetric& metric) {
  if (metric.flag == config::kSlotMemory && (ctx.session.of_valkey || !ctx.keyspace.counts_slot_memory())) return false;
  return metric.flag == 0 || (ctx.config.cluster_slot_stats_enabled & metric.flag) != 0;
}

// Whether this node or its primary serves the slot.
bool IsOurs(const ClusterShell& shell, uint16_t slot) {
  const cluster::NodeView* owner = shell.core().OwnerOf(slot);
  const cluster::NodeView& me = shell.core().me();
  return owner != nullptr && (owner->id == me.id || owner->id == me.primary);
}

void ReplyStats(CommandContext& ctx, const std::vector<uint16_t>& slots) {
  const auto count = std::ranges::count_if(kMetrics, [&](const SlotMetric& metric) { return IsCounted(ctx, metric); });
  ctx.reply.Array(static_cast<int64_t>(slots.size()));
  for (const uint16_t slot : slots) {
    const Values values = ValuesOf(ctx, slot);
    ctx.reply.Array(2);
    ctx.reply.Integer(slot);
    ctx.reply.Map(count);
    for (size_t i = 0; i < values.size(); ++i) {
      if (!IsCounted(ctx, kMetrics[i])) continue;
      ctx.reply.Bulk(kMetrics[i].name);
      ctx.reply.Integer(static_cast<int64_t>(values[i]));
    }
  }
}

void ReplyRange(CommandContext& ctx, const ClusterShell& shell) {
  const auto first = ReadSlot(ctx, ctx.argv[3]);
  if (!first) return;
  const auto last = ReadSlot(ctx, ctx.argv[4]);
  if (!last) return;
  if (*first > *last)
    return ctx.reply.Error(fmt::format("ERR Start slot number {} is greater than end slot number {}", *first, *last));
  std::vector<uint16_t> slots;
  for (int slot = *first; slot <= *last; ++slot)
    if (IsOurs(shell, static_cast<uint16_t>(slot))) slots.push_back(static_cast<uint16_t>(slot));
  ReplyStats(ctx, slots);
}

void ReplyOrdered(CommandContext& ctx, const ClusterShell& shell) {
  constexpr std::string_view kRepeated = "ERR Multiple filters of the same type are disallowed.";
  const auto* const metric =
      std::ranges::find_if(kMetrics, [&](const SlotMetric& f) { return EqualsIgnoreCase(ctx.argv[3], f.name); });
  if (metric == std::end(kMetrics) || !IsCounted(ctx, *metric))
    return ctx.reply.Error("ERR Unrecognized sort metric for ORDERBY.");
  std::optional<size_t> limit;
  std::optional<bool> ascending;
  for (size_t i = 4; i < ctx.argv.size(); ++i) {
    const std::string_view word = ctx.argv[i];
    if (EqualsIgnoreCase(word, "LIMIT") && i + 1 < ctx.argv.size()) {
      const auto value = protocol::ParseInt64(ctx.argv[++i]);
      if (!value || *value < 1 || *value > cluster::kSlotCount)
        return ctx.reply.Error("ERR Limit has to lie in between 1 and 16384 (maximum number of slots).");
      if (limit) return ctx.reply.Error(kRepeated);
      limit = static_cast<size_t>(*value);
    } else if (EqualsIgnoreCase(word, "ASC") || EqualsIgnoreCase(word, "DESC")) {
      if (ascending) return ctx.reply.Error(kRepeated);
      ascending = EqualsIgnoreCase(word, "ASC");
    } else {
      return ctx.reply.Error(kSyntaxError);
    }
  }
  std::vector<std::pair<uint64_t, uint16_t>> order;
  for (int slot = 0; slot < cluster::kSlotCount; ++slot)
    if (const auto number = static_cast<uint16_t>(slot); IsOurs(shell, number))
      order.emplace_back(ValuesOf(ctx, number)[static_cast<size_t>(metric - kMetrics)], number);
  std::ranges::stable_sort(order, [up = ascending.value_or(false)](const auto& a, const auto& b) {
    return up ? a.first < b.first : a.first > b.first;
  });
  order.resize(std::min(order.size(), limit.value_or(order.size())));
  std::vector<uint16_t> slots;
  for (const auto& [value, slot] : order) slots.push_back(slot);
  ReplyStats(ctx, slots);
}

}  // namespace

void SlotStats(CommandContext& ctx, ClusterShell& shell) {
  if (EqualsIgnoreCase(ctx.argv[2], "SLOTSRANGE") && ctx.argv.size() == 5) return ReplyRange(ctx, shell);
  if (EqualsIgnoreCase(ctx.argv[2], "ORDERBY")) return ReplyOrdered(ctx, shell);
  RefuseSubcommandSyntax(ctx);
}

void FlushSlot(CommandContext& ctx, ClusterShell& shell) {
  const auto slot = ReadSlot(ctx, ctx.argv[2]);
  if (!slot) return;
  const bool mode =
      ctx.argv.size() == 4 && (EqualsIgnoreCase(ctx.argv[3], "SYNC") || EqualsIgnoreCase(ctx.argv[3], "ASYNC"));
  if (ctx.argv.size() > 3 && !mode) return ctx.reply.Error(kSyntaxError);
  // The import would report success without the keys that had arrived.
  const SlotMigration* job = shell.migrations().Overlapping(cluster::SlotSet().set(*slot));
  if (job != nullptr && job->operation == SlotMigration::Operation::kImport && !IsReplay(ctx.session))
    return ctx.reply.Error("ERR Slot import in progress.");
  ctx.PropagateNothing();
  shell.DropSlot(*slot);
  ctx.reply.Ok();
}

}  // namespace tessera::cluster_commands
