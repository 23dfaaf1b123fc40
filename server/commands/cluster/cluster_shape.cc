// CLUSTER subcommands for a declared shape (docs/guides/declared-shape.md).
#include <string>

#include "server/base/one_line.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/files/save_waits.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/commands/cluster/cluster.h"
#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/reply_later.h"
#include "server/threads/small_files.h"

namespace tessera::cluster_commands {
namespace {

using protocol::EqualsIgnoreCase;

void OkAfterSave(CommandContext& ctx, const std::string& error) {
  error.empty() ? ReplyAfterFiles(ctx, {&ctx.services.small_files.shape}, WriteOk) : ctx.reply.Error(error);
}

void TextField(CommandContext& ctx, std::string_view name, std::string_view value) {
  ctx.reply.Bulk(name);
  ctx.reply.Bulk(value);
}

void ShowPlan(CommandContext& ctx, const cluster::shape::Status& status) {
  ctx.reply.Map(6);
  TextField(ctx, "state", status.state);
  TextField(ctx, "detail", status.detail);
  ctx.reply.Bulk("shards");
  ctx.reply.Integer(status.shape.shards);
  ctx.reply.Bulk("replicas-per-shard");
  ctx.reply.Integer(status.shape.replicas);
  TextField(ctx, "coordinator", status.coordinator.view());
  ctx.reply.Bulk("nodes");
  ctx.reply.Array(static_cast<int64_t>(status.nodes.size()));
  for (const cluster::shape::NodeStatus& node : status.nodes) {
    ctx.reply.Map(5);
    TextField(ctx, "id", node.id.view());
    TextField(ctx, "name", node.name);
    TextField(ctx, "zone", node.zone);
    TextField(ctx, "host", node.host);
    TextField(ctx, "role", node.role);
  }
}

void ReplyToDrain(protocol::ReplyWriter& reply, ClusterShell& shell, const std::string& error) {
  const ShapeShell& shape = shell.shape();
  if (!error.empty()) return reply.Error(error);
  if (shape.Drained()) return reply.SimpleString("DRAINED");
  std::string detail = shape.Status().detail;
  if (shape.agent().declaration().paused) {
    detail = "the plan is paused";
  } else if (shell.core().me().is(cluster::kPrimary) && shell.core().me().slot_count == 0) {
    detail = "waiting until the other nodes no longer count on this one";
  }
  reply.SimpleString("DRAINING " + OneLine(detail));
}

void ReplyWithReport(CommandContext& ctx, ClusterShell& shell, ShapeShell::Caller caller, Argv arguments) {
  const ShapeShell::SignedReport report =
      shell.shape().Serve(caller, arguments[0], arguments[1], arguments[2], ctx.session);
  if (!report.error.empty()) return ctx.reply.Error(report.error);
  const auto reply = [report](Session& client, const persistence::Status& status) {
    if (!status.ok()) return client.reply.Error("ERR error saving the cluster node config: " + status.reason());
    client.reply.Array(2);
    client.reply.Bulk(report.text);
    client.reply.Bulk(report.proof);
  };
  shell.save_waits().ReplyWhenSaved(ctx, MayBlock(ctx), report.nodes_file, reply,
                                    [&file = ctx.services.small_files.shape] { return file.is_settled(); });
}

}  // namespace

void Drain(CommandContext& ctx, ClusterShell& shell) {
  ShapeShell& shape = shell.shape();
  if (ctx.argv.size() == 3 && EqualsIgnoreCase(ctx.argv[2], "CANCEL")) {
    shape.CancelDrain();
    return ctx.reply.Ok();
  }
  if (ctx.argv.size() != 2) return RefuseSubcommandSyntax(ctx);
  const std::string error = shape.Drain();
  if (error.empty() || !shape.AwaitsReports() || !MayBlock(ctx)) return ReplyToDrain(ctx.reply, shell, error);
  shape.AfterReports([&shell, pending = Defer(ctx, nullptr, Concerns::kSettings)] {
    const std::string result = shell.shape().Drain();
    pending.Finish([&](protocol::ReplyWriter& reply) { ReplyToDrain(reply, shell, result); });
  });
}

void Plan(CommandContext& ctx, ClusterShell& shell) {
  if (ctx.argv.size() == 2) return ShowPlan(ctx, shell.shape().Status());
  const bool pause = EqualsIgnoreCase(ctx.argv[2], "PAUSE");
  if (ctx.argv.size() != 3 || (!pause && !EqualsIgnoreCase(ctx.argv[2], "RESUME"))) return RefuseSubcommandSyntax(ctx);
  OkAfterSave(ctx, shell.shape().Pause(pause));
}

void SyncPlan(CommandContext& ctx, ClusterShell& shell) {
  if (ctx.argv.size() == 3 && EqualsIgnoreCase(ctx.argv[2], "FUNCTIONS")) {
    const auto& libraries = ctx.keyspace.functions().items();
    ReplyStrings(ctx.reply, libraries);
    return;
  }
  const bool step = ctx.argv.size() == 4 && EqualsIgnoreCase(ctx.argv[2], "STEP");
  if (!step && !(ctx.argv.size() == 6 && EqualsIgnoreCase(ctx.argv[2], "REPORT"))) return RefuseSubcommandSyntax(ctx);
  ctx.PropagateNothing();
  if (step) return OkAfterSave(ctx, shell.shape().TakeStep(ctx.argv[3]));
  ReplyWithReport(ctx, shell, ShapeShell::Caller::kLoggedIn, ctx.argv.subspan(3));
}

void SyncJoin(CommandContext& ctx, ClusterShell& shell) {
  ctx.PropagateNothing();
  ReplyWithReport(ctx, shell, ShapeShell::Caller::kJoining, ctx.argv.subspan(2));
}

}  // namespace tessera::cluster_commands
