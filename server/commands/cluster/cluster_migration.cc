// The CLUSTER subcommands for atomic slot migration, of both vendors. Valkey's go to the source (MIGRATESLOTS,
// GETSLOTMIGRATIONS, CANCELSLOTMIGRATIONS), and Redis's to the target (MIGRATION). The nodes send SYNCSLOTS to each
// other (server/cluster/migration/slot_exports.h).
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "cluster/core.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/migration/slot_marks.h"
#include "server/cluster/migration/slot_migration.h"
#include "server/commands/cluster/cluster.h"
#include "server/commands/credentials.h"
#include "server/commands/data.h"
#include "server/execution/execution_unit.h"

namespace tessera::cluster_commands {
namespace {

using cluster::SlotSet;
using protocol::EqualsIgnoreCase;
using State = SlotMigration::State;

constexpr std::string_view kOnlyOnPrimaries = "ERR Slot migration can only be used on primary nodes.";

std::optional<size_t> ParseSlot(std::string_view text) {
  const auto slot = protocol::ParseInt64(text);
  if (!slot || *slot < 0 || *slot >= cluster::kSlotCount) return std::nullopt;
  return static_cast<size_t>(*slot);
}

bool HasOpenSlot(const cluster::Core& core, const SlotSet& slots) {
  for (size_t slot = slots._Find_first(); slot < slots.size(); slot = slots._Find_next(slot))
    if (core.MigratingTo(static_cast<cluster::Slot>(slot)) || core.ImportingFrom(static_cast<cluster::Slot>(slot)))
      return true;
  return false;
}

void Field(CommandContext& ctx, std::string_view name, std::string_view value) {
  ctx.reply.Bulk(name);
  ctx.reply.Bulk(value);
}

void Field(CommandContext& ctx, std::string_view name, int64_t value) {
  ctx.reply.Bulk(name);
  ctx.reply.Integer(value);
}

// ---- Valkey's commands

struct Group {
  SlotSet slots;
  const cluster::NodeView* target;
};

// Reads pairs of slots up to the first argument that is not a slot. Returns Valkey's error, or an empty string.
std::string ReadRanges(Argv argv, size_t& at, SlotSet& slots) {
  const size_t begin = at;
  for (; at + 1 < argv.size() && !EqualsIgnoreCase(argv[at], "NODE"); at += 2) {
    const auto first = ParseSlot(argv[at]), last = ParseSlot(argv[at + 1]);
    if (!first || !last) return "ERR Invalid or out of range slot";
    if (*first > *last)
      return fmt::format("ERR Start slot number {} is greater than end slot number {}.", *first, *last);
    bool overlaps = false;
    for (size_t slot = *first; slot <= *last; ++slot) {
      overlaps |= slots.test(slot);
      slots.set(slot);
    }
    for (size_t i = begin; overlaps; i += 2)
      if (*first <= *ParseSlot(argv[i + 1]) && *ParseSlot(argv[i]) <= *last)
        return fmt::format("ERR Slot range {}-{} overlaps with previous range {}-{}.", *first, *last, argv[i],
                           argv[i + 1]);
  }
  if (at + 1 == argv.size() && !EqualsIgnoreCase(argv[at], "NODE")) return "ERR No end slot for final slot range";
  return at == begin ? std::string(kSyntaxError) : std::string();
}

std::string ReadGroups(Argv argv, ClusterShell& shell, std::vector<Group>& groups) {
  SlotSet all;
  for (size_t at = 2; at < argv.size();) {
    // valkey-cli 9 sends the NUL behind the word too.
    if (!EqualsIgnoreCase(argv[at].substr(0, argv[at].find('\0')), "SLOTSRANGE")) return std::string(kSyntaxError);
    Group group{};
    if (std::string error = ReadRanges(argv, ++at, group.slots); !error.empty()) return error;
    if (at + 1 >= argv.size() || !EqualsIgnoreCase(argv[at], "NODE")) return std::string(kSyntaxError);
    const std::string_view id = argv[at + 1];
    if (id.size() != cluster::NodeId::kLength) return fmt::format("ERR Invalid node name: {}", id);
    group.target = shell.Run([id](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
      return core.FindNamed(now_ms, id, effects);
    });
    if (group.target == nullptr) return fmt::format("ERR Unknown node name: {}", id);
    if (group.target->id == shell.core().self()) return "ERR Target node can not be this node.";
    if ((all & group.slots).any()) return "ERR Slot ranges in migrations overlap";
    all |= group.slots;
    groups.push_back(group);
    at += 2;
  }
  return {};
}

// Whether this node may send these slots.
std::string RefusalToSend(const SlotSet& slots, const ClusterShell& shell) {
  const cluster::Core& core = shell.core();
  if (!core.me().is(cluster::kPrimary)) return std::string(kOnlyOnPrimaries);
  const cluster::NodeView* owner = core.OwnerOf(static_cast<cluster::Slot>(slots._Find_first()));
  for (size_t slot = slots._Find_first(); slot < slots.size(); slot = slots._Find_next(slot)) {
    const cluster::NodeView* another = core.OwnerOf(static_cast<cluster::Slot>(slot));
    if (another == nullptr) return fmt::format("ERR Slot {} has no node served.", slot);
    if (another != owner) return "ERR Requested slots span multiple shards";
  }
  if (owner->id != core.self()) return "ERR Slots are not served by this node.";
  if (HasOpenSlot(core, slots)) return "ERR Slots are being manually migrated";
  if (const SlotMigration* other = shell.migrations().Overlapping(slots))
    return fmt::format("ERR I am already migrating slot {}.", (other->slots & slots)._Find_first());
  return {};
}

std::string_view ValkeyState(const SlotMigration& job) {
  switch (job.state) {
    case State::kConnecting:
      return "connecting";
    case State::kSnapshot:
      return job.operation == SlotMigration::Operation::kExport ? "snapshotting" : "receiving-snapshot";
    case State::kStream:
      return job.operation == SlotMigration::Operation::kExport ? "replicating" : "waiting-for-paused";
    case State::kPaused:
      return job.operation == SlotMigration::Operation::kExport ? "failover-paused" : "failover-requested";
    case State::kGranted:
      return "failover-granted";
    case State::kOnPrimary:
      return "occurring-on-primary";
    case State::kSucceeded:
      return "success";
    case State::kFailed:
      return "failed";
    case State::kCancelled:
      return "cancelled";
  }
  return {};
}

// ---- Redis's commands

std::string_view RedisState(State state) {
  switch (state) {
    case State::kConnecting:
      return "connecting";
    case State::kSnapshot:
      return "accumulate-buffer";
    case State::kStream:
    case State::kOnPrimary:
      return "streaming-buffer";
    case State::kPaused:
    case State::kGranted:
      return "wait-stream-eof";
    case State::kSucceeded:
      return "completed";
    case State::kFailed:
      return "failed";
    case State::kCancelled:
      return "canceled";
  }
  return {};
}

void Import(CommandContext& ctx, ClusterShell& shell) {
  if (ctx.argv.size() % 2 != 1) return RefuseArity(ctx);
  const cluster::Core& core = shell.core();
  if (!core.me().is(cluster::kPrimary)) return ctx.reply.Error("ERR slot migration not allowed on replica.");
  SlotSet slots;
  for (size_t i = 3; i < ctx.argv.size(); i += 2) {
    const auto first = ParseSlot(ctx.argv[i]), last = ParseSlot(ctx.argv[i + 1]);
    if (!first || !last) return ctx.reply.Error("ERR Invalid or out of range slot");
    if (*first > *last)
      return ctx.reply.Error(fmt::format("ERR start slot number {} is greater than end slot number {}", *first, *last));
    for (size_t slot = *first; slot <= *last; ++slot) {
      if (slots.test(slot)) return ctx.reply.Error(fmt::format("ERR Slot {} specified multiple times", slot));
      slots.set(slot);
    }
  }
  const cluster::NodeView* source = core.OwnerOf(static_cast<cluster::Slot>(slots._Find_first()));
  for (size_t slot = slots._Find_first(); slot < slots.size(); slot = slots._Find_next(slot)) {
    const cluster::NodeView* owner = core.OwnerOf(static_cast<cluster::Slot>(slot));
    if (owner == nullptr) return ctx.reply.Error(fmt::format("ERR slot has no owner: {}", slot));
    if (owner != source) return ctx.reply.Error("ERR slots belong to different source nodes");
  }
  if (source->id == core.self()) return ctx.reply.Error("ERR this node is already the owner of the slot range");
  if (HasOpenSlot(core, slots))
    return ctx.reply.Error("ERR all slot states must be STABLE to start a slot migration task.");
  if (const SlotMigration* other = shell.migrations().Overlapping(slots))
    return ctx.reply.Error(
        fmt::format("ERR overlapping import exists for slot range: {}", RangesText(other->slots, " ")));
  ctx.reply.Bulk(shell.imports().Request(slots, *source)->id);
}

std::vector<const SlotMigration*> Chosen(CommandContext& ctx, const ClusterShell& shell) {
  std::vector<const SlotMigration*> chosen;
  for (const auto& job : shell.migrations().entries())
    if (ctx.argv.size() == 4 || job->id == ctx.argv[4]) chosen.push_back(job.get());
  return chosen;
}

void Status(CommandContext& ctx, const ClusterShell& shell) {
  const std::vector<const SlotMigration*> jobs = Chosen(ctx, shell);
  ctx.reply.Array(static_cast<int64_t>(jobs.size()));
  for (const SlotMigration* job : jobs) {
    const bool exported = job->operation == SlotMigration::Operation::kExport;
    ctx.reply.Map(12);
    Field(ctx, "id", job->id);
    Field(ctx, "slots", RangesText(job->slots, " "));
    Field(ctx, "source", job->source.view());
    Field(ctx, "dest", job->target.view());
    Field(ctx, "operation", exported ? "migrate" : "import");
    Field(ctx, "state", RedisState(job->state));
    Field(ctx, "last_error", job->message);
    Field(ctx, "retries", int64_t{0});
    Field(ctx, "create_time", job->created_ms);
    Field(ctx, "start_time", job->created_ms);
    Field(ctx, "end_time", job->ended() ? job->updated_ms : -1);
    Field(ctx, "write_pause_ms", exported ? job->pause_ms : 0);
  }
}

void Cancel(CommandContext& ctx, ClusterShell& shell) {
  int64_t cancelled = 0;
  for (const SlotMigration* job : Chosen(ctx, shell))
    cancelled += !job->ended() && (shell.exports().Cancel(*job) || shell.imports().Cancel(*job));
  ctx.reply.Integer(cancelled);
}

// ---- commands between nodes

// ESTABLISH SOURCE id NAME id SLOTSRANGE first last ...
std::optional<SlotMigration> ReadEstablish(Argv argv) {
  if (argv.size() < 10 || !EqualsIgnoreCase(argv[3], "SOURCE") || !EqualsIgnoreCase(argv[5], "NAME") ||
      !EqualsIgnoreCase(argv[7], "SLOTSRANGE") || !cluster::NodeId::IsValid(argv[4]))
    return std::nullopt;
  SlotMigration job{.id = std::string(argv[6]), .source = cluster::NodeId(argv[4])};
  size_t at = 8;
  if (!ReadRanges(argv, at, job.slots).empty() || at != argv.size()) return std::nullopt;
  return job;
}

// The slots that a Redis primary imports. It describes a task as "id:source:target:operation:state:0-5 7-7".
SlotSet ImportedByRedis(std::string_view task) {
  if (task.find(":import:") == std::string_view::npos) return {};
  std::vector<std::string_view> bounds;
  for (std::string_view rest = task.substr(task.rfind(':') + 1); !rest.empty();) {
    bounds.push_back(rest.substr(0, rest.find_first_of("- ")));
    rest.remove_prefix(std::min(rest.size(), bounds.back().size() + 1));
  }
  SlotSet slots;
  size_t at = 0;
  return ReadRanges(bounds, at, slots).empty() ? slots : SlotSet();
}

// Of our primary, or of the log.
void ApplyReplicatedMigration(CommandContext& ctx, ClusterShell& shell) {
  const Argv argv = ctx.argv;
  SlotImports& imports = shell.imports();
  if (EqualsIgnoreCase(argv[2], "ESTABLISH")) {
    if (auto job = ReadEstablish(argv)) imports.OnReplicated(std::move(*job));
  } else if (EqualsIgnoreCase(argv[2], "FINISH") && argv.size() >= 7) {
    imports.OnReplicatedEnd(argv[6], EqualsIgnoreCase(argv[4], "SUCCESS"));
  } else if (argv.size() == 5 && EqualsIgnoreCase(argv[3], "ASM-TASK") && ctx.session.kind == SessionKind::kPrimary) {
    shell.marks().CopiesArrive(ImportedByRedis(argv[4]));
  }
  ctx.reply.Ok();
}

// A target of Redis 8.4 or later.
void AnswerRedis(CommandContext& ctx, ClusterShell& shell) {
  const Argv argv = ctx.argv;
  const std::string_view word = argv[2];
  if (EqualsIgnoreCase(word, "CONF")) {
    // As the client's name it is seen in CLIENT LIST, too.
    if (argv.size() == 5 && EqualsIgnoreCase(argv[3], "NODE-ID")) ctx.session.name = argv[4];
    return ctx.reply.Ok();
  }
  if (EqualsIgnoreCase(word, "SYNC") && argv.size() >= 6 && argv.size() % 2 == 0) {
    const cluster::NodeView* target = shell.core().Find(ctx.session.name);
    SlotSet slots;
    size_t at = 4;
    std::string error = ReadRanges(argv, at, slots);
    if (error.empty()) error = target == nullptr ? "ERR unknown node" : RefusalToSend(slots, shell);
    if (!error.empty()) return ctx.reply.Error(error);
    shell.exports().Begin(ctx.session, argv[3], slots, *target);
    return ctx.reply.SimpleString("RDBCHANNELSYNCSLOTS");
  }
  if (EqualsIgnoreCase(word, "RDBCHANNEL") && argv.size() == 4) {
    const std::string error = shell.exports().BeginSnapshot(ctx.session, argv[3]);
    return error.empty() ? ctx.reply.SimpleString("SLOTSSNAPSHOT") : ctx.reply.Error(error);
  }
  shell.exports().Heard(ctx.session, word);
}

}  // namespace

void MigrateSlots(CommandContext& ctx, ClusterShell& shell) {
  HideCredentials(ctx);  // of Valkey 9.2, which are refused here
  if (!shell.core().me().is(cluster::kPrimary)) return ctx.reply.Error(kOnlyOnPrimaries);
  std::vector<Group> groups;
  if (std::string error = ReadGroups(ctx.argv, shell, groups); !error.empty()) return ctx.reply.Error(error);
  for (const Group& group : groups)
    if (std::string error = RefusalToSend(group.slots, shell); !error.empty()) return ctx.reply.Error(error);
  for (const Group& group : groups) shell.exports().Begin(group.slots, *group.target, ctx.session.name);
  ctx.reply.Ok();
}

void GetSlotMigrations(CommandContext& ctx, ClusterShell& shell) {
  const auto& jobs = shell.migrations().entries();
  ctx.reply.Array(static_cast<int64_t>(jobs.size()));
  for (const auto& job : jobs) {
    const bool on_primary = job->target.empty();  // a replica does not learn the node
    ctx.reply.Map(on_primary ? 10 : 12);
    Field(ctx, "name", job->id);
    Field(ctx, "operation", job->operation == SlotMigration::Operation::kExport ? "EXPORT" : "IMPORT");
    Field(ctx, "slot_ranges", RangesText(job->slots, " "));
    if (!on_primary) {
      Field(ctx, "target_node", job->target.view());
      Field(ctx, "source_node", job->source.view());
    }
    Field(ctx, "create_time", job->created_ms / 1000);
    Field(ctx, "last_update_time", job->updated_ms / 1000);
    Field(ctx, "last_ack_time", job->heard_ms / 1000);
    Field(ctx, "state", ValkeyState(*job));
    Field(ctx, "message", job->message);
    Field(ctx, "cow_size", int64_t{0});
    Field(ctx, "remaining_repl_size", static_cast<int64_t>(job->unsent_bytes));
  }
}

void CancelSlotMigrations(CommandContext& ctx, ClusterShell& shell) {
  bool any = false;
  for (const auto& job : shell.migrations().entries()) any |= !job->ended() && shell.exports().Cancel(*job);
  if (!any) return ctx.reply.Error("ERR No migrations ongoing");
  ctx.reply.Ok();
}

// IMPORT first last ... | STATUS (ID id | ALL) | CANCEL (ID id | ALL)
void Migration(CommandContext& ctx, ClusterShell& shell) {
  const std::string_view action = ctx.argv[2];
  if (EqualsIgnoreCase(action, "IMPORT")) return Import(ctx, shell);
  const bool all = EqualsIgnoreCase(ctx.argv[3], "ALL"), one = EqualsIgnoreCase(ctx.argv[3], "ID");
  if ((all && ctx.argv.size() != 4) || (one && ctx.argv.size() != 5)) return RefuseArity(ctx);
  if ((all || one) && EqualsIgnoreCase(action, "STATUS")) return Status(ctx, shell);
  if ((all || one) && EqualsIgnoreCase(action, "CANCEL")) return Cancel(ctx, shell);
  ctx.reply.Error("ERR unknown argument");
}

void SyncSlots(CommandContext& ctx, ClusterShell& shell) {
  ctx.PropagateNothing();
  Session& session = ctx.session;
  if (session.kind == SessionKind::kSlotSource) return shell.imports().OnSubcommand(session, ctx.argv.subspan(2));
  if (IsReplay(session)) return ApplyReplicatedMigration(ctx, shell);
  if (session.of_node) return AnswerRedis(ctx, shell);
  if (!EqualsIgnoreCase(ctx.argv[2], "ESTABLISH")) {
    for (const std::string_view word : {"ACK", "SNAPSHOT-EOF", "PAUSED", "FAILOVER-GRANTED"})
      if (EqualsIgnoreCase(ctx.argv[2], word))
        return ctx.reply.Error(
            fmt::format("ERR CLUSTER SYNCSLOTS {} should only be used by slot migration clients", word));
    return ctx.reply.Error(kSyntaxError);
  }
  auto job = ReadEstablish(ctx.argv);
  if (!job) return ctx.reply.Error(kSyntaxError);
  // Neither a script nor a transaction can wait for its answer, or turn into a stream of keys.
  if (session.link == nullptr || ctx.services.unit.nested())
    return ctx.reply.Error("ERR A slot import needs a dedicated connection");
  if (RefuseSlotsIfBehind(ctx, shell)) return;
  shell.imports().Establish(ctx, std::move(*job));
}

}  // namespace tessera::cluster_commands
