// The definitions of CLUSTER, and ASKING, READONLY and READWRITE, with which a client controls its routing. A primary
// of Redis 8.4 or later sends TRIMSLOTS to its replicas when it has given slots away.
#include "server/commands/cluster/cluster.h"

#include <bitset>
#include <string>
#include <vector>

#include "cluster/base/slot.h"
#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/commands/keys/all_shards.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/execution/context.h"

namespace tessera {
namespace {

namespace on = cluster_commands;

constexpr std::string_view kDisabled = "ERR This instance has cluster support disabled";

template <void (*handler)(CommandContext&, ClusterShell&)>
void InCluster(CommandContext& ctx) {
  if (ctx.services.cluster == nullptr) return ctx.reply.Error(kDisabled);
  handler(ctx, *ctx.services.cluster);
}

// Also in a failover group.
template <void (*handler)(CommandContext&, ClusterShell&)>
void OnBus(CommandContext& ctx) {
  if (ctx.services.bus == nullptr) return ctx.reply.Error(kDisabled);
  handler(ctx, *ctx.services.bus);
}

// The arguments may be passwords, whatever the reply is.
template <void (*handler)(CommandContext&)>
void WithSecrets(CommandContext& ctx) {
  for (size_t i = 2; i < ctx.argv.size(); ++i) ctx.HideArgument(i);
  handler(ctx);
}

void Help(CommandContext& ctx, ClusterShell&) { ReplyWithHelp(ctx); }

void Asking(CommandContext& ctx, ClusterShell&) {
  ctx.session.asking = true;
  ctx.reply.Ok();
}

// TRIMSLOTS RANGES count (first last)...
void TrimSlots(CommandContext& ctx) {
  if (!IsReplay(ctx.session)) return ctx.reply.Error("ERR TRIMSLOTS can only be sent by a primary to its replicas");
  if (ctx.argv.size() % 2 == 0) return ctx.reply.Error(kSyntaxError);
  std::bitset<store::kSlotCount> gone;
  for (size_t i = 3; i < ctx.argv.size(); i += 2) {
    const auto first = protocol::ParseInt64(ctx.argv[i]), last = protocol::ParseInt64(ctx.argv[i + 1]);
    if (!first || !last || *first < 0 || *last >= store::kSlotCount) return ctx.reply.Error(kSyntaxError);
    for (int64_t slot = *first; slot <= *last; ++slot) gone.set(static_cast<size_t>(slot));
  }
  if (ctx.keyspace.cluster() && ctx.keyspace.hash_prefixes().empty()) {
    for (int db = 0; db < ctx.keyspace.database_count(); ++db)
      for (size_t slot = 0; slot < gone.size(); ++slot)
        if (gone[slot]) ctx.keyspace.db(db).DropSlot(static_cast<uint16_t>(slot));
    return ctx.reply.Ok();
  }
  // A single server may follow a node of a cluster, and has no tables by slot. A node with hash prefixes may
  // load the AOF of a Redis, which means ordinary slots.
  std::vector<std::string> keys;
  ctx.db().ForEach([&](store::EntryRef entry) {
    if (gone[cluster::OrdinarySlotOf(entry.key())]) keys.emplace_back(entry.key());
  });
  for (const std::string& key : keys) ctx.db().Erase(key);
  ctx.reply.Ok();
}

// Outside of a cluster it concerns only who would be sent to the primary.
template <bool value>
void SetReadOnly(CommandContext& ctx) {
  if ((!ctx.services.in_cluster() || ctx.session.via_proxy_port) && !ctx.session.follows)
    return ctx.reply.Error(kDisabled);
  ctx.session.readonly = value;
  ctx.reply.Ok();
}

constexpr uint64_t kAdministers = kAdmin | kNoAsyncLoading | kStale;
// The cluster's state does not depend on the dataset, and Redis 8 reports it while loading. redis-cli queries a node
// that has just given its last slot away and is loading its new primary's RDB.
constexpr uint64_t kTells = kLoading | kStale;

constexpr uint64_t kShares = kAdmin | kNoScript | kNoMulti | kTells;

constexpr ArgSpec kApplyArgs[] = {
    {.name = "command"}, {.name = "subcommand"}, {.name = "arg", .flags = kOptional | kMultiple}};
constexpr ArgSpec kSharedArgs[] = {
    {.name = "withsecrets", .type = ArgType::kPureToken, .flags = kOptional, .token = "WITHSECRETS"}};
constexpr ArgSpec kSharedKinds[] = {{.name = "user", .type = ArgType::kPureToken, .token = "USER"},
                                    {.name = "option", .type = ArgType::kPureToken, .token = "OPTION"},
                                    {.name = "function", .type = ArgType::kPureToken, .token = "FUNCTION"},
                                    {.name = "script", .type = ArgType::kPureToken, .token = "SCRIPT"}};
constexpr ArgSpec kUnshareArgs[] = {{.name = "kind", .type = ArgType::kOneOf, .children = kSharedKinds},
                                    {.name = "name"}};
constexpr ArgSpec kNodeId[] = {{.name = "node-id"}};
constexpr ArgSpec kSlotArg[] = {{.name = "slot", .type = ArgType::kInteger}};
constexpr ArgSpec kSlotsArg[] = {{.name = "slot", .type = ArgType::kInteger, .flags = kMultiple}};
constexpr ArgSpec kRangeArgs[] = {{.name = "start-slot", .type = ArgType::kInteger},
                                  {.name = "end-slot", .type = ArgType::kInteger}};
constexpr ArgSpec kRangesArg[] = {
    {.name = "range", .type = ArgType::kBlock, .flags = kMultiple, .children = kRangeArgs}};
constexpr ArgSpec kFailoverModes[] = {{.name = "force", .type = ArgType::kPureToken, .token = "FORCE"},
                                      {.name = "takeover", .type = ArgType::kPureToken, .token = "TAKEOVER"}};
constexpr ArgSpec kFailoverArgs[] = {
    {.name = "options", .type = ArgType::kOneOf, .flags = kOptional, .children = kFailoverModes}};
constexpr ArgSpec kGetKeysArgs[] = {{.name = "slot", .type = ArgType::kInteger},
                                    {.name = "count", .type = ArgType::kInteger}};
constexpr ArgSpec kKeySlotArgs[] = {{.name = "key"}};
constexpr ArgSpec kMeetArgs[] = {
    {.name = "ip"},
    {.name = "port", .type = ArgType::kInteger},
    {.name = "cluster-bus-port", .type = ArgType::kInteger, .flags = kOptional, .since = "4.0.0"}};
constexpr ArgSpec kResetModes[] = {{.name = "hard", .type = ArgType::kPureToken, .token = "HARD"},
                                   {.name = "soft", .type = ArgType::kPureToken, .token = "SOFT"}};
constexpr ArgSpec kResetArgs[] = {
    {.name = "reset-type", .type = ArgType::kOneOf, .flags = kOptional, .children = kResetModes}};
constexpr ArgSpec kEpochArgs[] = {{.name = "config-epoch", .type = ArgType::kInteger}};
constexpr ArgSpec kSetSlotActions[] = {{.name = "importing", .token = "IMPORTING", .display = "node-id"},
                                       {.name = "migrating", .token = "MIGRATING", .display = "node-id"},
                                       {.name = "node", .token = "NODE", .display = "node-id"},
                                       {.name = "stable", .type = ArgType::kPureToken, .token = "STABLE"}};
constexpr ArgSpec kSetSlotArgs[] = {
    {.name = "slot", .type = ArgType::kInteger},
    {.name = "subcommand", .type = ArgType::kOneOf, .children = kSetSlotActions},
    {.name = "timeout", .type = ArgType::kInteger, .flags = kOptional, .token = "TIMEOUT", .since = "8.0.0"}};
constexpr ArgSpec kFlushModes[] = {{.name = "async", .type = ArgType::kPureToken, .token = "ASYNC"},
                                   {.name = "sync", .type = ArgType::kPureToken, .token = "SYNC"}};
constexpr ArgSpec kFlushSlotArgs[] = {
    kSlotArg[0], {.name = "flush-type", .type = ArgType::kOneOf, .flags = kOptional, .children = kFlushModes}};
constexpr ArgSpec kNoOne[] = {{.name = "no", .type = ArgType::kPureToken, .token = "NO"},
                              {.name = "one", .type = ArgType::kPureToken, .token = "ONE"}};
constexpr ArgSpec kPrimaries[] = {{.name = "node-id"},
                                  {.name = "no-one", .type = ArgType::kBlock, .since = "9.0.0", .children = kNoOne}};
constexpr ArgSpec kReplicateArgs[] = {{.name = "args", .type = ArgType::kOneOf, .children = kPrimaries}};
constexpr HistoryEntry kReplicateHistory[] = {{"9.0.0", "Takes `NO ONE` in place of a node."}};
constexpr ArgSpec kOrders[] = {{.name = "asc", .type = ArgType::kPureToken, .token = "ASC"},
                               {.name = "desc", .type = ArgType::kPureToken, .token = "DESC"}};
constexpr ArgSpec kOrderByArgs[] = {
    {.name = "metric"},
    {.name = "limit", .type = ArgType::kInteger, .flags = kOptional, .token = "LIMIT"},
    {.name = "order", .type = ArgType::kOneOf, .flags = kOptional, .children = kOrders}};
constexpr ArgSpec kSlotStatsFilters[] = {
    {.name = "slotsrange", .type = ArgType::kBlock, .token = "SLOTSRANGE", .children = kRangeArgs},
    {.name = "orderby", .type = ArgType::kBlock, .token = "ORDERBY", .children = kOrderByArgs}};
constexpr ArgSpec kSlotStatsArgs[] = {{.name = "filter", .type = ArgType::kOneOf, .children = kSlotStatsFilters}};
constexpr std::string_view kSlotStatsTips[] = {"nondeterministic_output", "request_policy:all_shards"};
constexpr ArgSpec kScanArgs[] = {
    {.name = "cursor"},
    {.name = "match-pattern", .type = ArgType::kPattern, .flags = kOptional, .token = "MATCH"},
    {.name = "count", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    {.name = "type", .flags = kOptional, .token = "TYPE"},
    {.name = "slot", .type = ArgType::kInteger, .flags = kOptional, .token = "SLOT"}};
constexpr KeySpec kScanCursor[] = {{.flags = kKeyNotKey, .index = 1}};
constexpr std::string_view kScanTips[] = {"nondeterministic_output", "request_policy:special",
                                          "response_policy:special"};

constexpr ArgSpec kMigrationGroup[] = {{.name = "slotsrange-token", .type = ArgType::kPureToken, .token = "SLOTSRANGE"},
                                       kRangesArg[0],
                                       {.name = "node-token", .type = ArgType::kPureToken, .token = "NODE"},
                                       {.name = "node-id"}};
constexpr ArgSpec kMigrateSlotsArgs[] = {
    {.name = "migration-group", .type = ArgType::kBlock, .flags = kMultiple, .children = kMigrationGroup}};
constexpr ArgSpec kCancelled[] = {{.name = "task-id", .token = "ID"},
                                  {.name = "all", .type = ArgType::kPureToken, .token = "ALL"}};
constexpr ArgSpec kShown[] = {{.name = "task-id", .flags = kOptional, .token = "ID"},
                              {.name = "all", .type = ArgType::kPureToken, .flags = kOptional, .token = "ALL"}};
constexpr ArgSpec kMigrationActions[] = {
    {.name = "import", .type = ArgType::kBlock, .flags = kMultiple, .token = "IMPORT", .children = kRangeArgs},
    {.name = "cancel", .type = ArgType::kOneOf, .token = "CANCEL", .children = kCancelled},
    {.name = "status", .type = ArgType::kOneOf, .token = "STATUS", .children = kShown}};
constexpr ArgSpec kMigrationArgs[] = {{.name = "subcommand", .type = ArgType::kOneOf, .children = kMigrationActions}};
constexpr ArgSpec kDrainArgs[] = {
    {.name = "cancel", .type = ArgType::kPureToken, .flags = kOptional, .token = "CANCEL"}};
constexpr ArgSpec kPlanActions[] = {{.name = "pause", .type = ArgType::kPureToken, .token = "PAUSE"},
                                    {.name = "resume", .type = ArgType::kPureToken, .token = "RESUME"}};
constexpr ArgSpec kPlanArgs[] = {
    {.name = "action", .type = ArgType::kOneOf, .flags = kOptional, .children = kPlanActions}};
constexpr HistoryEntry kForgetHistory[] = {{"7.2.0", "The other nodes are notified and forget the node too."}};
constexpr HistoryEntry kMeetHistory[] = {{"4.0.0", "Takes the bus port as an optional argument."}};
constexpr HistoryEntry kSlotsHistory[] = {{"4.0.0", "Added the node IDs."},
                                          {"7.0.0", "Added further addresses of each node."}};

constexpr CommandRow Subcommand(std::string_view name, int arity, uint64_t flags, CommandHandler handler,
                                std::string_view since, std::string_view complexity, std::string_view summary,
                                std::span<const ArgSpec> args = {}, std::span<const std::string_view> tips = {},
                                std::span<const HistoryEntry> history = {}) {
  return {.name = name,
          .arity = arity,
          .flags = flags,
          .handler = handler,
          .group = Group::kCluster,
          .since = since,
          .complexity = complexity,
          .summary = summary,
          .args = args,
          .tips = tips,
          .history = history};
}

constexpr CommandRow OfKeys(CommandRow row) {
  row.acl |= kAclKeyspace;
  return row;
}

// A slot has keys in all databases, so the user needs access to all of them.
constexpr CommandRow OfAllDatabases(CommandRow row) {
  row.databases = NamedDatabases::kEvery;
  return row;
}

constexpr CommandRow Deprecated(CommandRow row, std::string_view since, std::string_view replaced_by) {
  row.deprecated_since = since;
  row.replaced_by = replaced_by;
  return row;
}

constexpr std::string_view kPerSlot = "O(N) in the number of slots named.";
constexpr std::string_view kPerNode = "O(N) in the number of nodes known.";

constexpr CommandRow kSubcommands[] = {
    Subcommand("addslots", -3, kAdministers, InCluster<on::AddSlots>, "3.0.0", kPerSlot,
               "Assigns unowned slots to this node.", kSlotsArg),
    Subcommand("addslotsrange", -4, kAdministers, InCluster<on::AddSlotsRange>, "7.0.0", kPerSlot,
               "Assigns ranges of unowned slots to this node.", kRangesArg),
    Subcommand("apply", -4, kShares, WithSecrets<OnBus<on::ApplyEverywhere>>, "7.2.0", kPerNode,
               "Changes users, options, functions or scripts on all nodes, permanently.", kApplyArgs),
    Subcommand("bumpepoch", 2, kAdministers, InCluster<on::BumpEpoch>, "3.0.0", "O(1)",
               "Gives this node a config epoch above all others.", {}, kNondeterministic),
    Subcommand("count-failure-reports", 3, kAdmin | kTells, InCluster<on::CountFailureReports>, "3.0.0",
               "O(N) in the number of failure reports.", "Counts the nodes that report a node as failing.", kNodeId,
               kNondeterministic),
    OfAllDatabases(Subcommand("cancelslotmigrations", 2, kAdministers, InCluster<on::CancelSlotMigrations>, "9.0.0",
                              "O(N) in the number of migrations.",
                              "Cancels all atomic slot migrations from this node.")),
    Subcommand("countkeysinslot", 3, kStale | kShowsAnyKey, InCluster<on::CountKeysInSlot>, "3.0.0", "O(1)",
               "Counts the keys this node holds in a slot.", kSlotArg),
    Subcommand("delslots", -3, kAdministers, InCluster<on::DelSlots>, "3.0.0", kPerSlot,
               "Marks slots as unowned in this node's view.", kSlotsArg),
    Subcommand("delslotsrange", -4, kAdministers, InCluster<on::DelSlotsRange>, "7.0.0", kPerSlot,
               "Marks ranges of slots as unowned in this node's view.", kRangesArg),
    Subcommand("drain", -2, kAdmin | kNoScript | kTells, InCluster<on::Drain>, "7.2.0", kPerNode,
               "Moves this node's slots and duties to other nodes, and reports when it may stop.", kDrainArgs,
               kNondeterministic),
    Subcommand("failover", -2, kAdministers, InCluster<on::Failover>, "3.0.0", "O(1)",
               "Makes this replica take its primary's place.", kFailoverArgs),
    OfAllDatabases(
        OfKeys(Subcommand("flushslot", -3, kWrite | kAdmin | kNoAsyncLoading, InCluster<on::FlushSlot>, "8.2.0",
                          "O(N) in the number of keys in the slot.", "Deletes all keys of a slot.", kFlushSlotArgs))),
    Subcommand("flushslots", 2, kAdministers, InCluster<on::FlushSlots>, "3.0.0", "O(1)",
               "Gives up all slots of this node."),
    Subcommand("forget", 3, kAdministers, InCluster<on::Forget>, "3.0.0", "O(1)",
               "Removes a node from this node's list of known nodes.", kNodeId, {}, kForgetHistory),
    Subcommand("forward", -2, kShares | kWhilePaused | kAllowBusy, WithSecrets<InCluster<on::Forward>>, "7.2.0", "O(1)",
               "Opens a link on which another node forwards the requests of its proxy-port (internal).", {},
               kNondeterministic),
    Subcommand("getkeysinslot", 4, kStale | kShowsAnyKey, InCluster<on::GetKeysInSlot>, "3.0.0",
               "O(N) in the number of keys requested.", "Lists keys this node holds in a slot.", kGetKeysArgs,
               kNondeterministic),
    Subcommand("getslotmigrations", 2, kAdministers, InCluster<on::GetSlotMigrations>, "9.0.0",
               "O(N) in the number of migrations.", "Lists the atomic slot migrations from and to this node."),
    Subcommand("help", 2, kTells, InCluster<Help>, "5.0.0", "O(1)", "Lists the subcommands."),
    Subcommand("info", 2, kTells, InCluster<on::Info>, "3.0.0", "O(1)",
               "Shows the cluster's state and statistics, as this node sees them.", {}, kNondeterministic),
    Subcommand("keyslot", 3, kTells, InCluster<on::KeySlot>, "3.0.0", "O(N) in the length of the key.",
               "Returns the slot that a key belongs to.", kKeySlotArgs),
    Subcommand("links", 2, kTells, InCluster<on::Links>, "7.0.0", kPerNode,
               "Lists the connections of the cluster bus, to and from each node.", {}, kNondeterministic),
    Subcommand("meet", -4, kAdministers, InCluster<on::Meet>, "3.0.0", "O(1)",
               "Joins this node and another node into one cluster.", kMeetArgs, {}, kMeetHistory),
    OfAllDatabases(Subcommand("migrateslots", -4, kAdministers, InCluster<on::MigrateSlots>, "9.0.0", kPerSlot,
                              "Starts an atomic migration of slots from this node to others.", kMigrateSlotsArgs)),
    OfAllDatabases(Subcommand("migration", -4, kAdministers, InCluster<on::Migration>, "8.4.0", kPerSlot,
                              "Starts, shows or cancels atomic migrations of slots to this node.", kMigrationArgs)),
    // The replicas of a failover group use it to check that they have reached their primary.
    Subcommand("myid", 2, kTells, OnBus<on::MyId>, "3.0.0", "O(1)", "Returns this node's ID."),
    Subcommand("myshardid", 2, kTells, InCluster<on::MyShardId>, "7.2.0", "O(1)",
               "Returns the ID of the shard this node belongs to.", {}, kNondeterministic),
    Subcommand("nodes", 2, kTells, InCluster<on::Nodes>, "3.0.0", kPerNode, "Lists all known nodes, one per line.", {},
               kNondeterministic),
    Subcommand("plan", -2, kAdmin | kNoScript | kTells, InCluster<on::Plan>, "7.2.0", kPerNode,
               "Shows, pauses or resumes the work towards the declared shape.", kPlanArgs, kNondeterministic),
    Subcommand("replicas", 3, kAdmin | kTells, InCluster<on::Replicas>, "5.0.0", kPerNode,
               "Lists the replicas of a primary, one per line.", kNodeId, kNondeterministic),
    Subcommand("replicate", -3, kAdministers, InCluster<on::Replicate>, "3.0.0", "O(1)",
               "Makes this node a replica of another node, or an empty primary with NO ONE.", kReplicateArgs, {},
               kReplicateHistory),
    Subcommand("reset", -2, kAdmin | kNoScript | kStale, InCluster<on::Reset>, "3.0.0",
               "O(N) in the number of nodes known; a replica drops its data too.",
               "Makes this node forget its slots and all other nodes.", kResetArgs),
    Subcommand("saveconfig", 2, kAdministers, InCluster<on::SaveConfig>, "3.0.0", "O(1)",
               "Saves this node's cluster configuration file."),
    Subcommand("set-config-epoch", 3, kAdministers, InCluster<on::SetConfigEpoch>, "3.0.0", "O(1)",
               "Gives a new node its first config epoch.", kEpochArgs),
    Subcommand("setslot", -4, kAdministers | kInStream | kAssignsSlot, InCluster<on::SetSlot>, "3.0.0", "O(1)",
               "Marks a slot as migrating, importing or stable, or assigns it to a node.", kSetSlotArgs),
    Subcommand("shardkeys", -9, kAdmin | kForNodes | kNoScript | kShowsAnyKey, all_shards::AnswerPart, "7.2.0",
               "O(N) in the number of keys.", "Counts or lists the keys of this shard for proxy-port (internal).", {},
               kNondeterministic),
    Subcommand("shards", 2, kTells, InCluster<on::Shards>, "7.0.0", kPerNode,
               "Lists the shards: their slots and their nodes.", {}, kNondeterministic),
    Subcommand("shared", -2, kShares, OnBus<on::Shared>, "7.2.0", kPerNode,
               "Lists what CLUSTER APPLY has shared, with the nodes that lack it.", kSharedArgs, kNondeterministic),
    Deprecated(Subcommand("slaves", 3, kAdmin | kTells, InCluster<on::Replicas>, "3.0.0", kPerNode,
                          "Lists the replicas of a primary, one per line.", kNodeId, kNondeterministic),
               "5.0.0", "`CLUSTER REPLICAS`"),
    Subcommand("slot-stats", -4, kTells | kShowsAnyKey, InCluster<on::SlotStats>, "8.2.0",
               "O(N) in the number of slots; ORDERBY: O(N*log(N)).",
               "Reports the key count and resource usage of slots.", kSlotStatsArgs, kSlotStatsTips),
    Deprecated(
        Subcommand("slots", 2, kTells, InCluster<on::Slots>, "3.0.0", kPerNode,
                   "Lists the ranges of slots and the nodes that serve them.", {}, kNondeterministic, kSlotsHistory),
        "7.0.0", "`CLUSTER SHARDS`"),
    Subcommand("syncjoin", 5, kShares | kForNodes | kNoAuth, WithSecrets<InCluster<on::SyncJoin>>, "7.2.0", kPerNode,
               "Reports to a node of a declared shape that proves the password without sending it (internal).", {},
               kNondeterministic),
    OfAllDatabases(Subcommand("syncplan", -3, kShares | kForNodes, InCluster<on::SyncPlan>, "7.2.0", kPerNode,
                              "Exchanges reports and steps for the declared shape between nodes (internal).", {},
                              kNondeterministic)),
    // The slow log has the command that changed the settings. The exchanges go on after its reply.
    Subcommand("syncshared", -3, kShares | kForNodes | kWhilePaused | kSkipSlowlog, WithSecrets<OnBus<on::SyncShared>>,
               "7.2.0", "O(N) in the size of the settings.", "Exchanges the shared settings between nodes (internal).",
               {}, kNondeterministic),
    OfAllDatabases(Subcommand("syncslots", -3, kAdministers | kInStream | kSystemCommand, InCluster<on::SyncSlots>,
                              "8.4.0", "Depends on the arguments.",
                              "Coordinates an atomic slot migration between nodes (internal).")),
    {.name = "txn",
     .arity = -3,
     .flags = on::kTransactionFlags,
     .handler = on::TransactionStep,
     .find_flags = on::FindTransactionFlags,
     .group = Group::kCluster,
     .since = "7.2.0",
     .complexity = "Depends on the arguments.",
     .summary = "Executes a step of a transaction across shards (internal)."},
    Subcommand("unshare", 4, kShares, OnBus<on::Unshare>, "7.2.0", kPerNode,
               "Stops sharing a user, an option, a library or a script.", kUnshareArgs),
};

constexpr CommandRow kClusterTable[] = {
    With({.forwarding = Forwarding::kClusterOnly},
         ContainerCommand("cluster", Group::kCluster, "3.0.0", "Commands for the cluster this node is part of.",
                          kSubcommands)),
    {.name = "asking",
     .arity = 1,
     .flags = kFast,
     .acl = kAclConnection,
     .handler = InCluster<Asking>,
     .group = Group::kCluster,
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Lets the next command access a slot that is being imported, after an ASK redirection.",
     .across = {.forwarding = Forwarding::kClusterOnly}},
    {.name = "clusterscan",
     .arity = -2,
     .flags = kReadOnly | kShowsAnyKey,
     .acl = kAclKeyspace,
     .handler = InCluster<on::Scan>,
     .keys = kScanCursor,
     .group = Group::kCluster,
     .since = "9.1.0",
     .complexity = "O(N) for N keys examined.",
     .summary = "Iterates over the keys of the whole cluster, node by node.",
     .args = kScanArgs,
     .tips = kScanTips,
     .across = {.forwarding = Forwarding::kClusterOnly}},
    {.name = "readonly",
     .arity = 1,
     .flags = kLoading | kStale | kFast,
     .acl = kAclConnection,
     .handler = SetReadOnly<true>,
     .group = Group::kCluster,
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Lets this connection read from a replica in a cluster.",
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "readwrite",
     .arity = 1,
     .flags = kLoading | kStale | kFast,
     .acl = kAclConnection,
     .handler = SetReadOnly<false>,
     .group = Group::kCluster,
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Undoes READONLY, so that a replica redirects reads to its primary again.",
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "trimslots",
     .arity = -5,
     .flags = kWrite | kSystemCommand,
     .acl = kAclKeyspace | kAclDangerous,
     .handler = TrimSlots,
     .group = Group::kCluster,
     .since = "8.4.0",
     .complexity = "O(1) per slot.",
     .summary = "Deletes the keys of slots that a primary has given away (internal).",
     .across = {.forwarding = Forwarding::kRefused}},
};

}  // namespace

std::span<const CommandRow> ClusterCommands() { return kClusterTable; }

}  // namespace tessera
