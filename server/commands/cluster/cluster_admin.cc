// CLUSTER subcommands that change something. What a cluster allows is the core's to judge (cluster/core.h); here the
// arguments are checked, in Redis's order and words.
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <string>

#include "cluster/core.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/database_swap.h"
#include "server/cluster/files/save_waits.h"
#include "server/cluster/migration/setslot_waits.h"
#include "server/cluster/migration/slot_marks.h"
#include "server/cluster/migration/slot_migration.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/cluster/sync_replication.h"
#include "server/commands/admin/copy_target.h"
#include "server/commands/cluster/cluster.h"
#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/execution_unit.h"
#include "server/replication/replication.h"
#include "server/threads/small_files.h"

namespace tessera::cluster_commands {
namespace {

using cluster::Core;
using cluster::Effects;
using protocol::EqualsIgnoreCase;
using protocol::ParseInt64;

constexpr int kMaxPort = 65535;

void WhenSaved(CommandContext& ctx, ClusterShell& shell, SaveWaits::Reply reply,
               const std::function<bool()>& other_files = nullptr) {
  const bool may_block = !ctx.services.unit.nested() && ctx.session.link != nullptr;
  shell.save_waits().ReplyWhenSaved(ctx, may_block, shell.last_change(), std::move(reply), other_files);
}

// A slot must not be given up at its source before the target's disk has the change.
void ReplyWhenSaved(CommandContext& ctx, ClusterShell& shell, std::string text = "OK",
                    const std::function<bool()>& other_files = nullptr) {
  const auto reply = [text = std::move(text)](Session& client, const persistence::Status& status) {
    if (status.ok()) return client.reply.SimpleString(text);
    client.reply.Error(status.code() == ETIMEDOUT
                           ? "ERR The change is not on disk yet: the disk does not respond"
                           : "ERR The change is not on disk yet: nodes.conf cannot be written. Retrying every second");
  };
  WhenSaved(ctx, shell, reply, other_files);
}

// `command(core, now_ms, effects)` returns an Error.
template <typename Command>
void RunAndReply(CommandContext& ctx, ClusterShell& shell, Command command) {
  // Keys that go away with it are propagated one by one; replicas and the AOF have no use for the command.
  ctx.PropagateNothing();
  if (const Error error = shell.Run(command)) return ctx.reply.Error(error.text());
  ReplyWhenSaved(ctx, shell);
}

std::optional<cluster::Slot> SlotOrReply(CommandContext& ctx, std::string_view text) {
  const auto slot = ParseInt64(text);
  if (!slot || *slot < 0 || *slot >= cluster::kSlotCount) {
    ctx.reply.Error("ERR Invalid or out of range slot");
    return std::nullopt;
  }
  return static_cast<cluster::Slot>(*slot);
}

enum class Change { kAdd, kDelete };

// Collects slots for ADDSLOTS and its kin. The first slot that cannot be changed, in the order of the arguments,
// decides what the client reads.
class SlotCollector {
 public:
  SlotCollector(const Core& core, Change change) : core_(core), change_(change) {}

  // Empty or the error.
  std::string Add(int first, int last) {
    for (int i = first; i <= last; ++i) {
      const auto slot = static_cast<cluster::Slot>(i);
      const bool owned = core_.OwnerOf(slot) != nullptr;
      if (change_ == Change::kDelete && !owned) return fmt::format("ERR Slot {} is already unassigned", slot);
      if (change_ == Change::kAdd && owned) return fmt::format("ERR Slot {} is already busy", slot);
      if (slots_[slot]) return fmt::format("ERR Slot {} specified multiple times", slot);
      slots_.set(slot);
    }
    return {};
  }
  const cluster::SlotSet& slots() const { return slots_; }

 private:
  const Core& core_;
  Change change_;
  cluster::SlotSet slots_;
};

void Apply(CommandContext& ctx, ClusterShell& shell, Change change, const cluster::SlotSet& slots) {
  if (change == Change::kAdd && RefuseSlotsIfBehind(ctx, shell)) return;
  RunAndReply(ctx, shell, [&](Core& core, int64_t now_ms, Effects& effects) {
    return change == Change::kAdd ? core.AddSlots(now_ms, slots, effects) : core.DelSlots(now_ms, slots, effects);
  });
}

void ChangeSlots(CommandContext& ctx, ClusterShell& shell, Change change) {
  // All of them must be slots before any is looked at.
  for (std::string_view text : ctx.argv.subspan(2))
    if (!SlotOrReply(ctx, text)) return;
  SlotCollector collector(shell.core(), change);
  for (std::string_view text : ctx.argv.subspan(2)) {
    const int slot = static_cast<int>(*ParseInt64(text));
    if (std::string error = collector.Add(slot, slot); !error.empty()) return ctx.reply.Error(error);
  }
  Apply(ctx, shell, change, collector.slots());
}

void ChangeSlotRanges(CommandContext& ctx, ClusterShell& shell, Change change) {
  if (ctx.argv.size() % 2 != 0) return RefuseArity(ctx);
  SlotCollector collector(shell.core(), change);
  for (size_t i = 2; i < ctx.argv.size(); i += 2) {
    const auto first = SlotOrReply(ctx, ctx.argv[i]);
    if (!first) return;
    const auto last = SlotOrReply(ctx, ctx.argv[i + 1]);
    if (!last) return;
    if (*first > *last)
      return ctx.reply.Error(fmt::format("ERR start slot number {} is greater than end slot number {}", *first, *last));
    if (std::string error = collector.Add(*first, *last); !error.empty()) return ctx.reply.Error(error);
  }
  Apply(ctx, shell, change, collector.slots());
}

bool DatasetEmpty(CommandContext& ctx) { return ctx.keyspace.size() == 0; }

}  // namespace

void Meet(CommandContext& ctx, ClusterShell& shell) {
  if (ctx.argv.size() > 5) return RefuseSubcommandSyntax(ctx);
  const auto port = ParseInt64(ctx.argv[3]);
  if (!port) return ctx.reply.Error(fmt::format("ERR Invalid base port specified: {}", ctx.argv[3]));
  std::optional<int64_t> bus_port;
  if (ctx.argv.size() == 5) {
    bus_port = ParseInt64(ctx.argv[4]);
    if (!bus_port) return ctx.reply.Error(fmt::format("ERR Invalid bus port specified: {}", ctx.argv[4]));
  }
  auto fits = [](int64_t p) { return p > 0 && p <= kMaxPort; };
  if (!fits(*port) || (bus_port && !fits(*bus_port)))
    return ctx.reply.Error(fmt::format("ERR Invalid node address specified: {}:{}", ctx.argv[2], ctx.argv[3]));
  ctx.PropagateNothing();
  const Error error = shell.Run([&](Core& core, int64_t now_ms, Effects& effects) {
    return core.Meet(now_ms, ctx.argv[2], static_cast<int>(*port),
                     static_cast<int>(bus_port.value_or(*port + cluster::kBusPortOffset)), effects);
  });
  if (error) return ctx.reply.Error(error.text());
  if (ctx.services.unit.nested()) return ctx.reply.Ok();
  shell.AnswerWhenAcquainted(ctx);
}

void Forget(CommandContext& ctx, ClusterShell& shell) {
  RunAndReply(ctx, shell,
              [&](Core& core, int64_t now_ms, Effects& effects) { return core.Forget(now_ms, ctx.argv[2], effects); });
}

void Replicate(CommandContext& ctx, ClusterShell& shell) {
  if (ctx.argv.size() == 4 && EqualsIgnoreCase(ctx.argv[2], "NO") && EqualsIgnoreCase(ctx.argv[3], "ONE"))
    return RunAndReply(
        ctx, shell, [](Core& core, int64_t now_ms, Effects& effects) { return core.ReplicateNobody(now_ms, effects); });
  if (ctx.argv.size() != 3) return RefuseSubcommandSyntax(ctx);
  RunAndReply(ctx, shell, [&](Core& core, int64_t now_ms, Effects& effects) {
    return core.Replicate(now_ms, ctx.argv[2], DatasetEmpty(ctx), effects);
  });
}

void Failover(CommandContext& ctx, ClusterShell& shell) {
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  auto mode = cluster::FailoverMode::kPlain;
  if (ctx.argv.size() == 3) {
    if (EqualsIgnoreCase(ctx.argv[2], "force")) {
      mode = cluster::FailoverMode::kForce;
    } else if (EqualsIgnoreCase(ctx.argv[2], "takeover")) {
      mode = cluster::FailoverMode::kTakeover;
    } else {
      return ctx.reply.Error(kSyntaxError);
    }
  }
  ctx.PropagateNothing();
  if (mode != cluster::FailoverMode::kPlain) ctx.services.replication.ApplyWaitingCommands();
  shell.TellReplicationStatus();  // the disk may have failed just now
  RunAndReply(ctx, shell,
              [&](Core& core, int64_t now_ms, Effects& effects) { return core.Failover(now_ms, mode, effects); });
}

void Reset(CommandContext& ctx, ClusterShell& shell) {
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  auto mode = cluster::ResetMode::kSoft;
  if (ctx.argv.size() == 3) {
    if (EqualsIgnoreCase(ctx.argv[2], "hard")) {
      mode = cluster::ResetMode::kHard;
    } else if (!EqualsIgnoreCase(ctx.argv[2], "soft")) {
      return ctx.reply.Error(kSyntaxError);
    }
  }
  ctx.PropagateNothing();
  const Error error = shell.Run([&](Core& core, int64_t now_ms, Effects& effects) {
    return core.Reset(now_ms, mode, DatasetEmpty(ctx), effects);
  });
  if (shell.core().nodes().size() == 1 && shell.core().me().slot_count == 0) {
    shell.shape().OnReset();
    shell.settings().OnReset();
  }
  if (error) return ctx.reply.Error(error.text());
  const SmallFiles& files = ctx.services.small_files;
  ReplyWhenSaved(ctx, shell, "OK", [&files] { return files.shape.is_settled() && files.shared_settings.is_settled(); });
}

void SetConfigEpoch(CommandContext& ctx, ClusterShell& shell) {
  const auto epoch = ParseInt64(ctx.argv[2]);
  if (!epoch) return ctx.reply.Error(kNotAnInteger);
  if (*epoch < 0) return ctx.reply.Error(fmt::format("ERR Invalid config epoch specified: {}", *epoch));
  RunAndReply(ctx, shell, [&](Core& core, int64_t now_ms, Effects& effects) {
    return core.SetConfigEpoch(now_ms, static_cast<cluster::Epoch>(*epoch), effects);
  });
}

void BumpEpoch(CommandContext& ctx, ClusterShell& shell) {
  std::string reply;
  const Error error =
      shell.Run([&](Core& core, int64_t now_ms, Effects& effects) { return core.BumpEpoch(now_ms, reply, effects); });
  if (error) return ctx.reply.Error(error.text());
  ReplyWhenSaved(ctx, shell, reply);
}

void SaveConfig(CommandContext& ctx, ClusterShell& shell) {
  shell.RequestSave();
  WhenSaved(ctx, shell, [](Session& client, const persistence::Status& status) {
    if (status.ok()) return client.reply.Ok();
    client.reply.Error(fmt::format("ERR error saving the cluster node config: {}", status.reason()));
  });
}

void AddSlots(CommandContext& ctx, ClusterShell& shell) { ChangeSlots(ctx, shell, Change::kAdd); }
void AddSlotsRange(CommandContext& ctx, ClusterShell& shell) { ChangeSlotRanges(ctx, shell, Change::kAdd); }
void DelSlots(CommandContext& ctx, ClusterShell& shell) { ChangeSlots(ctx, shell, Change::kDelete); }
void DelSlotsRange(CommandContext& ctx, ClusterShell& shell) { ChangeSlotRanges(ctx, shell, Change::kDelete); }

void FlushSlots(CommandContext& ctx, ClusterShell& shell) {
  RunAndReply(ctx, shell, [&](Core& core, int64_t now_ms, Effects& effects) {
    return core.FlushSlots(now_ms, DatasetEmpty(ctx), effects);
  });
}

namespace {

struct SetSlotRequest {
  enum class Action : uint8_t { kMigrating, kImporting, kNode, kStable };
  Action action = Action::kStable;
  std::string_view id;
  std::optional<int64_t> deadline_us;  // with TIMEOUT
};

// Reads the arguments after the slot. Replies and returns false if they are wrong.
bool ReadSetSlotRequest(CommandContext& ctx, SetSlotRequest& request) {
  const auto refuse = [&ctx](std::string_view why) {
    ctx.reply.Error(why);
    return false;
  };
  constexpr std::string_view kActions[] = {"migrating", "importing", "node", "stable"};
  const auto* const action =
      std::ranges::find_if(kActions, [&](std::string_view name) { return EqualsIgnoreCase(ctx.argv[3], name); });
  const bool has_id = !EqualsIgnoreCase(ctx.argv[3], "stable");
  size_t end = has_id ? 5 : 4;
  if (ctx.argv.size() > end && EqualsIgnoreCase(ctx.argv[end], "TIMEOUT")) {
    if (ctx.argv.size() == end + 1) return refuse("ERR Missing timeout value");
    if (!ReadTimeout(ctx, ctx.argv[end + 1], TimeoutUnit::kMilliseconds, request.deadline_us.emplace())) return false;
    end += 2;
  }
  if (action == std::end(kActions) || ctx.argv.size() != end)
    return refuse("ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP");
  request.action = static_cast<SetSlotRequest::Action>(action - kActions);
  if (has_id) request.id = ctx.argv[4];
  return true;
}

void ChangeSlot(CommandContext& ctx, ClusterShell& shell, cluster::Slot slot, const SetSlotRequest& request) {
  using Action = SetSlotRequest::Action;
  const Action action = request.action;
  if (action == Action::kImporting && RefuseSlotsIfBehind(ctx, shell)) return;
  if (action == Action::kImporting && database_swap::IsPrepared(ctx.services))
    return ctx.reply.Error("TRYAGAIN The shards are executing SWAPDB");
  const bool takes_slot = action == Action::kNode && request.id == shell.core().self().view();
  if (action == Action::kImporting || takes_slot) ForgetCopyPosition(ctx, slot);
  if (action == Action::kStable) shell.marks().SendStable(slot);
  ctx.PropagateNothing();
  const Error error = shell.Run([&](Core& core, int64_t now_ms, Effects& effects) {
    if (action == Action::kMigrating) return core.SetSlotMigrating(now_ms, slot, request.id, effects);
    if (action == Action::kImporting) return core.SetSlotImporting(now_ms, slot, request.id, effects);
    if (action == Action::kStable) return core.SetSlotStable(now_ms, slot, effects);
    return core.SetSlotNode(now_ms, slot, request.id, ctx.keyspace.CountInSlot(slot), effects);
  });
  if (error) return ctx.reply.Error(error.text());
  const bool awaits_voters = action == Action::kNode && shell.core().in_sync().arriving.test(slot);
  if (awaits_voters && !ctx.services.unit.nested()) return shell.sync().ReplyWhenClaimed(ctx, slot);
  if (!shell.setslot_waits().WaitAfterChange(ctx)) ReplyWhenSaved(ctx, shell);
}

}  // namespace

void SetSlot(CommandContext& ctx, ClusterShell& shell) {
  if (IsReplay(ctx.session)) {
    if (ctx.session.kind == SessionKind::kPrimary) shell.marks().Apply(ctx.argv);
    return ctx.reply.Ok();
  }
  const bool names_owner = ctx.argv.size() > 4 && protocol::EqualsIgnoreCase(ctx.argv[3], "NODE");
  if (names_owner && shell.core().IgnoresNewOwner(ctx.argv[4])) return ctx.reply.Ok();
  // Asked before the slot is even read, as Redis does.
  if (shell.core().me().is(cluster::kReplica)) return ctx.reply.Error("ERR Please use SETSLOT only with masters.");
  const auto slot = SlotOrReply(ctx, ctx.argv[2]);
  if (!slot) return;
  cluster::SlotSet one;
  one.set(*slot);
  if (const SlotMigration* job = shell.migrations().Overlapping(one); job != nullptr)
    return ctx.reply.Error(job->operation == SlotMigration::Operation::kExport ? "ERR Slot export in progress."
                                                                               : "ERR Slot import in progress.");
  SetSlotRequest request;
  if (!ReadSetSlotRequest(ctx, request)) return;
  // Without TIMEOUT the command does not wait: replicas get a mark before the keys that move under it.
  if (request.deadline_us && shell.setslot_waits().WaitBeforeChange(ctx, *request.deadline_us)) return;
  ChangeSlot(ctx, shell, *slot, request);
}

}  // namespace tessera::cluster_commands
