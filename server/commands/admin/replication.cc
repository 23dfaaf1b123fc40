// REPLICAOF, FAILOVER, ROLE, WAIT, WAITAOF, and what replicas say: REPLCONF, PSYNC, SYNC.
#include <fmt/format.h>

#include <algorithm>

#include "protocol/split_args.h"
#include "server/base/version.h"
#include "server/clients/blocking.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/failover_group.h"
#include "server/commands/data.h"
#include "server/commands/table.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/execution_unit.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/reply_barrier.h"
#include "server/execution/reply_later.h"
#include "server/records/log.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/database_counts.h"
#include "server/replication/missing_end.h"
#include "server/replication/primary_link.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/replication/stream_filter.h"
#include "server/values/back_lengths.h"

namespace tessera {
namespace {

constexpr std::string_view kNoAofToWaitFor =
    "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.";
constexpr std::string_view kUnappliedWrites =
    "IOERR Writes from the primary cannot be applied, because tiering-dir has failed. Repair it, or give them up "
    "with CLIENT KILL TYPE master";

using protocol::ArgReader;
using protocol::EqualsIgnoreCase;

// Calls `leave` once the commands that have arrived from the primary are applied, or cannot be.
void LeavePrimary(CommandContext& ctx, const std::function<void(protocol::ReplyWriter&, bool has_all)>& leave) {
  Replication& replication = ctx.services.replication;
  const auto is_done = [&replication] {
    return !replication.is_replica() || !replication.primary()->has_waiting_commands();
  };
  if (is_done() || !MayBlock(ctx) || ctx.session.link == nullptr)
    return leave(ctx.reply, replication.ApplyWaitingCommands());
  replication.primary()->StopReceiving();
  DeferUntil(ctx, 0, is_done, [&replication, leave](Session& session, WakeReason reason) {
    if (reason != WakeReason::kReady) return session.reply.Error("UNBLOCKED This server keeps its primary");
    leave(session.reply, replication.ApplyWaitingCommands());
  });
}

void ReplicaOf(CommandContext& ctx) {
  Replication& replication = ctx.services.replication;
  if (ctx.services.in_group())
    return ctx.reply.Error("ERR REPLICAOF not allowed in a failover group. Use FAILOVER to change the primary.");
  if (ctx.services.in_cluster()) return ctx.reply.Error("ERR REPLICAOF not allowed in cluster mode.");
  if (replication.failover().state() != PlannedFailover::State::kNone)
    return ctx.reply.Error("ERR REPLICAOF not allowed while failing over.");
  ctx.PropagateNothing();
  if (EqualsIgnoreCase(ctx.argv[1], "no") && EqualsIgnoreCase(ctx.argv[2], "one")) {
    return LeavePrimary(ctx, [&replication](protocol::ReplyWriter& reply, bool has_all) {
      if (!has_all) return reply.Error(kUnappliedWrites);
      replication.BecomePrimary();
      reply.Ok();
    });
  }
  const auto port = protocol::ParseInt64(ctx.argv[2]);
  if (!port || *port < 0 || *port > 65535) return ctx.reply.Error("ERR Invalid master port");
  if (replication.is_replica() && replication.primary_host() == ctx.argv[1] && replication.primary_port() == *port) {
    replication.HurryLink();
    return ctx.reply.SimpleString("OK Already connected to specified master");
  }
  LeavePrimary(ctx, [&replication, host = std::string(ctx.argv[1]), port = *port](protocol::ReplyWriter& reply, bool) {
    replication.Follow(host, static_cast<uint16_t>(port));
    reply.Ok();
  });
}

Error FailOverGroup(FailoverGroup& group, const PlannedFailover::Order& order) {
  if (order.timeout_ms != 0 || (order.force && !order.host.empty()))
    return std::string("ERR FAILOVER takes neither TIMEOUT nor FORCE with TO in a failover group.");
  if (order.force) return group.ForceElection();
  if (order.host.empty()) return group.StartHandOver();
  for (const GroupMember& member : group.Members())
    if ((order.host == member.host || order.host == member.ip) && order.port != 0 &&
        (order.port == member.port || order.port == member.tls_port))
      return group.StartHandOver(member.id);
  return std::string("ERR FAILOVER target HOST and PORT is not a replica.");
}

void Failover(CommandContext& ctx) {
  if (ctx.services.in_cluster()) return ctx.reply.Error("ERR FAILOVER not allowed in cluster mode.");
  ctx.PropagateNothing();
  FailoverGroup* group = ctx.services.group;
  PlannedFailover& failover = ctx.services.replication.failover();
  if (group != nullptr && ctx.argv.size() == 2 && EqualsIgnoreCase(ctx.argv[1], "takeover")) {
    const Error refusal = group->TakeOver();
    return refusal ? ctx.reply.Error(refusal.text()) : ctx.reply.Ok();
  }
  if (group != nullptr && group->failover_in_progress() && ctx.argv.size() == 2 &&
      EqualsIgnoreCase(ctx.argv[1], "abort"))
    return ctx.reply.Error("ERR The failover of a group cannot be aborted. It ends within five seconds.");
  if (ctx.argv.size() == 2 && EqualsIgnoreCase(ctx.argv[1], "abort")) {
    if (!failover.Abort("FAILOVER ABORT")) return ctx.reply.Error("ERR No failover in progress.");
    return ctx.reply.Ok();
  }
  PlannedFailover::Order order;
  ArgReader args(ctx.argv);
  while (args.HasNext()) {
    if (order.timeout_ms == 0 && args.Check("timeout", 1)) {
      order.timeout_ms = args.NextInt(kNotAnInteger);
      if (args.ok() && order.timeout_ms <= 0) return ctx.reply.Error("ERR FAILOVER timeout must be greater than 0");
    } else if (order.host.empty() && args.Check("to", 2)) {
      order.host = args.Next();
      order.port = static_cast<uint16_t>(args.NextInt(kNotAnInteger));
    } else if (!order.force && args.Check("force")) {
      order.force = true;
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) return ctx.reply.Error(args.error());
  if (const Error refusal = group != nullptr ? FailOverGroup(*group, order) : failover.Start(std::move(order)))
    return ctx.reply.Error(refusal.text());
  ctx.reply.Ok();
}

std::string_view LinkStateName(PrimaryLink::State state) {
  switch (state) {
    case PrimaryLink::State::kWaiting:
      return "connect";
    case PrimaryLink::State::kConnecting:
      return "connecting";
    case PrimaryLink::State::kHandshake:
      return "handshake";
    case PrimaryLink::State::kReceiving:
    case PrimaryLink::State::kLoading:
      return "sync";
    case PrimaryLink::State::kOnline:
      return "connected";
  }
  return "unknown";
}

void Role(CommandContext& ctx) {
  const Replication& replication = ctx.services.replication;
  if (replication.shown_as_replica() && !ctx.session.via_proxy_port) {
    const PrimaryLink* primary = replication.primary();
    ctx.reply.Array(5);
    ctx.reply.Bulk("slave");
    ctx.reply.Bulk(replication.primary_host());
    ctx.reply.Integer(replication.primary_port());
    ctx.reply.Bulk(LinkStateName(primary != nullptr ? primary->state() : PrimaryLink::State::kWaiting));
    ctx.reply.Integer(replication.primary_link_up() ? replication.offset() : -1);
    return;
  }
  ctx.reply.Array(3);
  ctx.reply.Bulk("master");
  ctx.reply.Integer(replication.offset());
  const auto at = ctx.reply.Defer();
  int64_t count = 0;
  for (const Session* session : replication.replicas().all()) {
    if (!session->replica->is_online_replica() || ctx.session.via_proxy_port) continue;
    ++count;
    ctx.reply.Array(3);
    ctx.reply.Bulk(Replicas::AddressOf(*session));
    ctx.reply.BulkInteger(session->replica->port);
    ctx.reply.BulkInteger(session->replica->acknowledged);
  }
  ctx.reply.EndArray(at, count);
}

void Wait(CommandContext& ctx) {
  Replication& replication = ctx.services.replication;
  if (replication.is_replica())
    return ctx.reply.Error(
        "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a "
        "replica is configured to be writable (which is not the default) writes to replicas are just "
        "local and are not propagated.");
  ArgReader args(ctx.argv);
  const auto wanted = args.NextInt<int64_t>(kNotAnInteger);
  if (!args.ok()) return ctx.reply.Error(args.error());
  int64_t deadline_us;
  if (!ReadTimeout(ctx, ctx.argv[2], TimeoutUnit::kMilliseconds, deadline_us)) return;
  const int64_t offset = ctx.session.written_offset;
  const int acknowledged = replication.ReplicasAcknowledging(offset);
  if (acknowledged >= wanted || ctx.services.unit.nested()) return ctx.reply.Integer(acknowledged);
  ctx.services.barrier.AddWaiter(
      ctx.session, [&replication, offset, wanted] { return replication.ReplicasAcknowledging(offset) >= wanted; });
  Defer(ctx, BlockKind::kWait, deadline_us, [&replication, offset](Session& session, WakeReason reason) {
    if (!ReplyIfForced(session, reason)) session.reply.Integer(replication.ReplicasAcknowledging(offset));
  });
  replication.RequestAcknowledgements();
}

void WaitAof(CommandContext& ctx) {
  Replication& replication = ctx.services.replication;
  Durability& durability = ctx.services.durability;
  const auto local = protocol::ParseInt64(ctx.argv[1]);
  if (!local) return ctx.reply.Error(kNotAnInteger);
  if (*local < 0 || *local > 1) return ctx.reply.Error("ERR value is out of range, value must between 0 and 1");
  const auto remote = protocol::ParseInt64(ctx.argv[2]);
  if (!remote || *remote < 0 || *remote > INT32_MAX) return ctx.reply.Error(kNotPositive);
  int64_t deadline_us;
  if (!ReadTimeout(ctx, ctx.argv[3], TimeoutUnit::kMilliseconds, deadline_us)) return;
  if (replication.is_replica())
    return ctx.reply.Error(
        "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are "
        "just local and are not propagated.");
  if (*local == 1 && !ctx.config.appendonly) return ctx.reply.Error(kNoAofToWaitFor);
  const int64_t offset = ctx.session.written_offset;
  const uint64_t logged = durability.LoggedUpTo();
  // While it waits, the file may be turned off before a failing disk took all.
  auto hopeless = [&durability, &config = ctx.config, local = *local, logged] {
    return local == 1 && !config.appendonly && !durability.IsSynced(logged);
  };
  auto answer = [&replication, &durability, offset, logged, hopeless](protocol::ReplyWriter& reply) {
    if (hopeless()) return reply.Error(kNoAofToWaitFor);
    reply.Array(2);
    reply.Integer(durability.IsSynced(logged) ? 1 : 0);
    reply.Integer(replication.replicas().CountSynced(offset));
  };
  auto satisfied = [&replication, &durability, offset, logged, hopeless, local = *local, remote = *remote] {
    return hopeless() ||
           ((local == 0 || durability.IsSynced(logged)) && replication.replicas().CountSynced(offset) >= remote);
  };
  if (satisfied() || ctx.services.unit.nested()) return answer(ctx.reply);
  ctx.services.barrier.AddWaiter(ctx.session, satisfied);
  Defer(ctx, BlockKind::kWaitAof, deadline_us, [answer](Session& session, WakeReason reason) {
    if (!ReplyIfForced(session, reason)) answer(session.reply);
  });
  if (*remote > 0) replication.RequestAcknowledgements();
}

// The rest of an acknowledgement: FACK offset NODE id INCARNATION n CONFIRM offset (cluster/sync_replication.h).
void ReadConfirmation(Argv argv, Session::ReplicaSide& side) {
  const bool confirms = argv.size() >= 8 && EqualsIgnoreCase(argv[2], "node");
  side.node_id = confirms ? argv[3] : std::string_view();
  side.incarnation = confirms ? static_cast<uint64_t>(protocol::ParseInt64(argv[5]).value_or(0)) : 0;
  side.confirmed = confirms ? protocol::ParseInt64(argv[7]).value_or(-1) : -1;
}

// The rest of a standalone replica's acknowledgement: FACK offset FAILING percent.
int64_t FailingPercentIn(Argv argv) {
  if (argv.size() < 4 || !EqualsIgnoreCase(argv[2], "failing")) return 0;
  return std::clamp<int64_t>(protocol::ParseInt64(argv[3]).value_or(0), 0, 100);
}

// It makes the probe needless. Tessera announces a version of Valkey too, after its capabilities.
void ReadValkeyVersion(std::string_view version, Session::ReplicaSide& side) {
  side.probe.reset();
  side.next_probe_ms = 0;
  side.back_lengths = BackLengthsOfValkey(version);
  side.is_valkey_9 = !side.is_tessera() && IsVersionAtLeast(version, 9, 0);
  if (side.is_valkey_9) side.features.AddCapability(store::kFieldExpiry.capability);
}

// Each server that can load our snapshots announces psync2 and the port on which it listens. Some tools do that too,
// but name the port from which they connect.
bool IsOtherServer(const Session& session) {
  const Session::ReplicaSide* side = session.replica.get();
  if (side == nullptr || side->is_tessera() || !side->has_announced_port || !side->understands_psync2) return false;
  return session.unix_socket || !session.peer.ends_with(fmt::format(":{}", side->port));
}

void AnswerHandshake(CommandContext& ctx, const std::string& status) {
  constexpr int64_t kProbeWaitUs = 2'000'000;
  const std::shared_ptr<Session::ReplicaSide> side = ctx.session.replica;
  if (!IsOtherServer(ctx.session) || side->features.is_server()) return ctx.reply.SimpleString(status);
  side->features.MarkAsServer();
  if (!side->features.Knows(store::kFieldExpiry)) ctx.services.replication.replicas().Probe(ctx.session);
  // PSYNC comes next, and needs the result only if the dataset or the backlog may have an expiry.
  const bool is_needed_now = side->probe != nullptr && ctx.keyspace.features_created().contains(&store::kFieldExpiry);
  if (!is_needed_now || !MayBlock(ctx)) return ctx.reply.SimpleString(status);
  DeferUntil(
      ctx, ctx.now.mono_us + kProbeWaitUs, [side] { return side->probe == nullptr; },
      [status](Session& session, WakeReason) { session.reply.SimpleString(status); });
}

void ReplConf(CommandContext& ctx) {
  if (ctx.argv.size() % 2 == 0) return ctx.reply.Error(kSyntaxError);
  Replication& replication = ctx.services.replication;
  auto side = [&]() -> Session::ReplicaSide& {
    if (!ctx.session.replica) ctx.session.replica = std::make_shared<Session::ReplicaSide>();
    return *ctx.session.replica;
  };
  std::string status = "OK";
  for (size_t i = 1; i + 1 < ctx.argv.size(); i += 2) {
    const std::string_view option = ctx.argv[i], value = ctx.argv[i + 1];
    if (ctx.argv.size() == 3 && value == kDeploymentIdCapability && EqualsIgnoreCase(option, "capa"))
      return ctx.reply.SimpleString(fmt::format("OK {}", replication.deployment_id()));
    if (EqualsIgnoreCase(option, "listening-port")) {
      const auto port = protocol::ParseInt64(value);
      if (!port || *port < 0 || *port > 65535) return ctx.reply.Error(kNotAnInteger);
      side().port = static_cast<uint16_t>(*port);
      side().has_announced_port = true;
    } else if (EqualsIgnoreCase(option, "ip-address")) {
      if (value.size() > 255)
        return ctx.reply.Error(
            fmt::format("ERR REPLCONF ip-address provided by replica instance is too long: {} bytes", value.size()));
      side().address = value;
    } else if (EqualsIgnoreCase(option, "capa")) {
      side().understands_eof |= EqualsIgnoreCase(value, "eof");
      side().understands_psync2 |= EqualsIgnoreCase(value, "psync2");
      side().knows_slot_marks |= EqualsIgnoreCase(value, kSlotMarksCapability);
      side().is_follower |= value == copy::kFollowerCapability;
      side().knows_hash_prefixes |= value == copy::kHashPrefixesCapability;
      side().features.AddCapability(value);
      if (const std::optional<int64_t> databases = DatabasesIn(value)) {
        side().databases = databases;
        status = "OK " + DatabasesWord(ctx.keyspace.database_count());
      }
    } else if (EqualsIgnoreCase(option, "version")) {
      ReadValkeyVersion(value, side());
    } else if (EqualsIgnoreCase(option, "ack")) {
      // Acknowledgements are not answered: the replica is only listening to the stream.
      const auto offset = protocol::ParseInt64(value);
      if (ctx.session.kind != SessionKind::kReplica || !offset) return;
      int64_t fsynced = 0;
      if (i + 3 < ctx.argv.size() && EqualsIgnoreCase(ctx.argv[i + 2], "fack"))
        fsynced = protocol::ParseInt64(ctx.argv[i + 3]).value_or(0);
      ReadConfirmation(ctx.argv.subspan(i + 2), side());
      side().failing_percent = FailingPercentIn(ctx.argv.subspan(i + 2));
      return replication.replicas().Acknowledge(ctx.session, *offset, fsynced);
    } else if (EqualsIgnoreCase(option, "getack")) {
      return;  // asked by a primary over its own link; from a client it means nothing
    } else if (EqualsIgnoreCase(option, kMissingEndOption)) {
      return ReplyWithMissingEnd(ctx.services, value, ctx.reply);
    } else if (EqualsIgnoreCase(option, "rdb-only")) {
      const auto only = protocol::ParseInt64(value);
      if (!only || (*only != 0 && *only != 1)) return ctx.reply.Error(kNotAnInteger);
      side().only_image = *only == 1;
    } else if (EqualsIgnoreCase(option, "rdb-filter-only")) {
      // The image holds nothing but what is named here.
      const auto named = protocol::SplitArgs(value);
      if (!named) return ctx.reply.Error("ERR Missing rdb-filter-only values");
      for (const std::string& part : *named)
        if (!EqualsIgnoreCase(part, "functions"))
          return ctx.reply.Error(fmt::format("ERR Unsupported rdb-filter-only option: {}", part));
      side().wants_keys = false;
      side().wants_functions = !named->empty();
    } else {
      return ctx.reply.Error(fmt::format("ERR Unrecognized REPLCONF option: {}", option));
    }
  }
  AnswerHandshake(ctx, status);
}

void Synchronise(CommandContext& ctx, std::string_view id, int64_t offset, std::optional<int64_t> data_offset = {}) {
  Replication& replication = ctx.services.replication;
  if (ctx.session.kind == SessionKind::kReplica) return;
  if (ctx.session.link == nullptr) return ctx.reply.Error("ERR SYNC and PSYNC need a connection");
  // A demoted primary starts to replicate only after nodes.conf is saved. A full synchronisation from it could
  // overwrite a replica that has more data.
  const bool demoted = ctx.services.bus != nullptr && ctx.services.bus->core().me().is(cluster::kReplica);
  if ((replication.is_replica() || demoted) && !replication.primary_link_up())
    return ctx.reply.Error("NOMASTERLINK Can't SYNC while not connected with my master");
  if (ctx.services.bus != nullptr && ctx.services.bus->core().ComparesWithReplicas())
    return ctx.reply.Error("NOMASTERLINK this node has restarted, and a replica may have more data");
  if (ctx.services.group != nullptr && !ctx.services.group->accepts_replicas())
    return ctx.reply.Error("NOMASTERLINK this node does not hold the data of its failover group");
  // A tool that does not know the prefixes would leave out keys as another shard's. `redis-cli --rdb` uses SYNC.
  const Session::ReplicaSide* side = ctx.session.replica.get();
  const bool is_tool = side != nullptr && !id.empty() && (side->only_image || side->is_follower);
  if (is_tool && !side->knows_hash_prefixes && !ctx.services.keyspace.hash_prefixes().empty())
    return ctx.reply.Error("ERR This cluster has cluster-hash-prefixes: use a tessera-cluster that knows that option");
  if (const std::string refusal = replication.replicas().RefusalOf(ctx.session); !refusal.empty())
    return ctx.reply.Error(refusal);
  replication.replicas().Synchronise(ctx.session, id, offset, data_offset);
}

void PSync(CommandContext& ctx) {
  const auto offset = protocol::ParseInt64(ctx.argv[2]);
  if (!offset) return ctx.reply.Error(kNotAnInteger);
  // Our primary wants to follow us from here on (FAILOVER).
  if (ctx.argv.size() > 3 && EqualsIgnoreCase(ctx.argv[3], "failover")) {
    Replication& replication = ctx.services.replication;
    if (ctx.services.in_group()) return ctx.reply.Error("ERR PSYNC FAILOVER not allowed in a failover group.");
    if (!replication.is_replica()) return ctx.reply.Error("ERR PSYNC FAILOVER can't be sent to a master.");
    if (!EqualsIgnoreCase(ctx.argv[1], replication.replication_id()))
      return ctx.reply.Error("ERR PSYNC FAILOVER replid must match my replid.");
    ctx.PropagateNothing();
    if (!replication.ApplyWaitingCommands()) return ctx.reply.Error(kUnappliedWrites);
    // The probe may have had no answer, but the expiries have come from that server.
    const bool has_unknown_version = ctx.session.replica && !ctx.session.replica->back_lengths;
    if (has_unknown_version && ctx.keyspace.Has(store::kFieldExpiry))
      ctx.session.replica->features.AddCapability(store::kFieldExpiry.capability);
    // After a refusal it stays a primary, so this server must not become one.
    if (const std::string refusal = replication.replicas().RefusalOf(ctx.session); !refusal.empty())
      return ctx.reply.Error(refusal);
    log::Notice("The primary handed over in a planned failover: this server is now the primary");
    replication.BecomePrimary();
  }
  std::optional<int64_t> data_offset;
  if (ctx.argv.size() == 5 && EqualsIgnoreCase(ctx.argv[3], kDataOffsetArgument)) {
    data_offset = protocol::ParseInt64(ctx.argv[4]);
    if (!data_offset || *data_offset < 0 || *data_offset >= *offset) return ctx.reply.Error(kNotAnInteger);
  }
  Synchronise(ctx, ctx.argv[1], *offset, data_offset);
}

void Sync(CommandContext& ctx) { Synchronise(ctx, {}, -1); }

constexpr ArgSpec kReplicaOfHostPort[] = {{.name = "host"}, {.name = "port", .type = ArgType::kInteger}};
constexpr ArgSpec kReplicaOfNoOne[] = {{.name = "no", .type = ArgType::kPureToken, .token = "NO"},
                                       {.name = "one", .type = ArgType::kPureToken, .token = "ONE"}};
constexpr ArgSpec kReplicaOfForms[] = {{.name = "host-port", .type = ArgType::kBlock, .children = kReplicaOfHostPort},
                                       {.name = "no-one", .type = ArgType::kBlock, .children = kReplicaOfNoOne}};
constexpr ArgSpec kReplicaOfArgs[] = {{.name = "args", .type = ArgType::kOneOf, .children = kReplicaOfForms}};
constexpr ArgSpec kWaitArgs[] = {{.name = "numreplicas", .type = ArgType::kInteger},
                                 {.name = "timeout", .type = ArgType::kInteger}};
constexpr ArgSpec kWaitAofArgs[] = {{.name = "numlocal", .type = ArgType::kInteger},
                                    {.name = "numreplicas", .type = ArgType::kInteger},
                                    {.name = "timeout", .type = ArgType::kInteger}};
constexpr ArgSpec kPsyncArgs[] = {{.name = "replicationid"}, {.name = "offset", .type = ArgType::kInteger}};
constexpr ArgSpec kFailoverTarget[] = {
    {.name = "host"},
    {.name = "port", .type = ArgType::kInteger},
    {.name = "force", .type = ArgType::kPureToken, .flags = kOptional, .token = "FORCE"}};
constexpr ArgSpec kFailoverArgs[] = {
    {.name = "target", .type = ArgType::kBlock, .flags = kOptional, .token = "TO", .children = kFailoverTarget},
    {.name = "abort", .type = ArgType::kPureToken, .flags = kOptional, .token = "ABORT"},
    {.name = "milliseconds", .type = ArgType::kInteger, .flags = kOptional, .token = "TIMEOUT"}};
constexpr std::string_view kWaitTips[] = {"request_policy:all_shards", "response_policy:agg_min"};

constexpr CommandRow kReplicationTable[] = {
    {.name = "replicaof",
     .arity = 3,
     .flags = kAdmin | kNoScript | kStale | kNoAsyncLoading,
     .handler = ReplicaOf,
     .group = Group::kServer,
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Makes the server a replica of another one, or a primary again.",
     .args = kReplicaOfArgs,
     .across = {.forwarding = Forwarding::kRefused}},
    {.name = "slaveof",
     .arity = 3,
     .flags = kAdmin | kNoScript | kStale | kNoAsyncLoading,
     .handler = ReplicaOf,
     .group = Group::kServer,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Older name of REPLICAOF.",
     .args = kReplicaOfArgs,
     .deprecated_since = "5.0.0",
     .replaced_by = "`REPLICAOF`",
     .across = {.forwarding = Forwarding::kRefused}},
    {.name = "failover",
     .arity = -1,
     .flags = kAdmin | kNoScript | kStale | kWhileCatchingUp,
     .handler = Failover,
     .group = Group::kServer,
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Swaps the roles of this primary and a replica without losing a write.",
     .args = kFailoverArgs,
     .across = {.forwarding = Forwarding::kRefused}},
    {.name = "role",
     .arity = 1,
     .flags = kNoScript | kLoading | kStale | kFast | kWhileCatchingUp,
     .acl = kAclAdmin | kAclDangerous,
     .handler = Role,
     .group = Group::kServer,
     .since = "2.8.12",
     .complexity = "O(1)",
     .summary = "Reports the server's role, and its primary or its replicas.",
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "wait",
     .arity = 3,
     .flags = kBlocking,
     .acl = kAclConnection,
     .handler = Wait,
     .group = Group::kGeneric,
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Waits until a number of replicas have this client's writes.",
     .args = kWaitArgs,
     .tips = kWaitTips,
     .across = {.forwarding = Forwarding::kWaitForWrites}},
    {.name = "waitaof",
     .arity = 4,
     .flags = kBlocking,
     .acl = kAclConnection,
     .handler = WaitAof,
     .group = Group::kGeneric,
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Waits until this client's writes are synced to the AOF, locally and on a number of replicas.",
     .args = kWaitAofArgs,
     .tips = kWaitTips,
     .across = {.forwarding = Forwarding::kWaitForWrites}},
    {.name = "replconf",
     .arity = -1,
     .flags = kAdmin | kNoScript | kLoading | kStale | kAllowBusy | kWhilePaused | kSystemCommand,
     .handler = ReplConf,
     .group = Group::kServer,
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Exchanges replication settings and acknowledgements (internal).",
     .across = {.forwarding = Forwarding::kNoReplication}},
    {.name = "psync",
     .arity = -3,
     .flags = kAdmin | kNoScript | kNoAsyncLoading | kNoMulti | kWhilePaused,
     .handler = PSync,
     .group = Group::kServer,
     .since = "2.8.0",
     .complexity = "O(1)",
     .summary = "Requests the replication stream from an offset (internal).",
     .args = kPsyncArgs,
     .across = {.forwarding = Forwarding::kNoReplication}},
    {.name = "sync",
     .arity = 1,
     .flags = kAdmin | kNoScript | kNoAsyncLoading | kNoMulti | kWhilePaused,
     .handler = Sync,
     .group = Group::kServer,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Requests the whole dataset and the replication stream (internal).",
     .across = {.forwarding = Forwarding::kNoReplication}},
};

}  // namespace

std::span<const CommandRow> ReplicationCommands() { return kReplicationTable; }

}  // namespace tessera
