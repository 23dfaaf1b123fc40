// CLUSTER's handlers: those that change the cluster (cluster_admin.cc), those that tell of it
// (cluster_report.cc), those about the keys in slots (cluster_slots.cc, cluster_scan.cc), and those that move slots
// whole (cluster_migration.cc). Those for a declared shape are in cluster_shape.cc, and those for shared settings in
// cluster_apply.cc. The rows in cluster.cc call them through a guard that refuses while cluster mode is off.
#pragma once

#include "server/rows/command.h"

namespace tessera {

class ClusterShell;
struct CommandContext;

namespace cluster_commands {

void Meet(CommandContext& ctx, ClusterShell& shell);
void Forget(CommandContext& ctx, ClusterShell& shell);
void Replicate(CommandContext& ctx, ClusterShell& shell);
void Failover(CommandContext& ctx, ClusterShell& shell);
void Reset(CommandContext& ctx, ClusterShell& shell);
void SetConfigEpoch(CommandContext& ctx, ClusterShell& shell);
void BumpEpoch(CommandContext& ctx, ClusterShell& shell);
void SaveConfig(CommandContext& ctx, ClusterShell& shell);
void AddSlots(CommandContext& ctx, ClusterShell& shell);
void AddSlotsRange(CommandContext& ctx, ClusterShell& shell);
void DelSlots(CommandContext& ctx, ClusterShell& shell);
void DelSlotsRange(CommandContext& ctx, ClusterShell& shell);
void FlushSlots(CommandContext& ctx, ClusterShell& shell);
void SetSlot(CommandContext& ctx, ClusterShell& shell);

void MigrateSlots(CommandContext& ctx, ClusterShell& shell);
void GetSlotMigrations(CommandContext& ctx, ClusterShell& shell);
void CancelSlotMigrations(CommandContext& ctx, ClusterShell& shell);
void Migration(CommandContext& ctx, ClusterShell& shell);
void SyncSlots(CommandContext& ctx, ClusterShell& shell);

void Drain(CommandContext& ctx, ClusterShell& shell);
void Plan(CommandContext& ctx, ClusterShell& shell);
void SyncPlan(CommandContext& ctx, ClusterShell& shell);
void SyncJoin(CommandContext& ctx, ClusterShell& shell);

void Forward(CommandContext& ctx, ClusterShell& shell);

// CLUSTER TXN. Each step decides whether its reply waits for uncommitted changes.
inline constexpr uint64_t kTransactionFlags = kAdmin | kForNodes | kCarriesCommands | kMayReplicate |
                                              kSystemCommand | kInStream | kNoScript | kNoMulti | kSkipSlowlog;
uint64_t FindTransactionFlags(const Services& services, std::span<const std::string_view> argv);
void TransactionStep(CommandContext& ctx);

void ApplyEverywhere(CommandContext& ctx, ClusterShell& shell);  // CLUSTER APPLY
void Shared(CommandContext& ctx, ClusterShell& shell);
void Unshare(CommandContext& ctx, ClusterShell& shell);
void SyncShared(CommandContext& ctx, ClusterShell& shell);
// Returns true if it has replied.
bool RefuseSlotsIfBehind(CommandContext& ctx, ClusterShell& shell);

void FlushSlot(CommandContext& ctx, ClusterShell& shell);
void SlotStats(CommandContext& ctx, ClusterShell& shell);
void Scan(CommandContext& ctx, ClusterShell& shell);  // CLUSTERSCAN

void Nodes(CommandContext& ctx, ClusterShell& shell);
void Info(CommandContext& ctx, ClusterShell& shell);
void Slots(CommandContext& ctx, ClusterShell& shell);
void Shards(CommandContext& ctx, ClusterShell& shell);
void Links(CommandContext& ctx, ClusterShell& shell);
void MyId(CommandContext& ctx, ClusterShell& shell);
void MyShardId(CommandContext& ctx, ClusterShell& shell);
void Replicas(CommandContext& ctx, ClusterShell& shell);
void KeySlot(CommandContext& ctx, ClusterShell& shell);
void CountKeysInSlot(CommandContext& ctx, ClusterShell& shell);
void GetKeysInSlot(CommandContext& ctx, ClusterShell& shell);
void CountFailureReports(CommandContext& ctx, ClusterShell& shell);

}  // namespace cluster_commands
}  // namespace tessera
