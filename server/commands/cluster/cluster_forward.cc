// CLUSTER FORWARD, with which another node opens its link for proxy-port (server/cluster/forwarding.h).
#include <fmt/format.h>

#include "server/cluster/cluster_shell.h"
#include "server/cluster/forwarding.h"
#include "server/commands/cluster/cluster.h"
#include "server/execution/context.h"
#include "server/execution/permissions.h"
#include "server/metrics/info.h"

namespace tessera::cluster_commands {

void Forward(CommandContext& ctx, ClusterShell& shell) {
  // No other connection has the same, so a recorded proof is of no use.
  const std::string challenge = fmt::format("{}:{}", RunId(), ctx.session.id);
  // Without this permission, the shards could not finish a transaction whose entry node has gone.
  const std::string_view step[] = {"CLUSTER", "TXN", "RESOLVE"};
  if (const Error error = ctx.services.permissions.Refusal(ctx.session, *ctx.services.commands.FindInLog(step).row,
                                                           step, 0, Permissions::Context::kNone))
    return ctx.reply.Error(error.text());
  if (ctx.argv.size() == 2) return ctx.reply.Bulk(challenge);
  if (ctx.argv.size() != 5) return ctx.reply.Error(kSyntaxError);
  if (ctx.argv[2] != kForwardingVersion) return ctx.reply.Error("ERR The nodes have no common protocol for forwarding");
  const cluster::Core& core = shell.core();
  const cluster::NodeView* from = core.Find(ctx.argv[3]);
  const auto expected = protocol::ParseUint64(ForwardingProof(core, ctx.argv[3], core.self().view(), challenge));
  if (from == nullptr || from == &core.me() || protocol::ParseUint64(ctx.argv[4]) != expected ||
      ctx.session.link == nullptr)
    return ctx.reply.Error("ERR Only a member of this cluster can forward requests");
  if (from->is(cluster::kPfail | cluster::kFail))
    return ctx.reply.Error("TRYAGAIN The forwarding node counts as failed");
  ctx.session.link->BecomeLinkFrom(from->id.view());
  ctx.reply.Bulk(RunId());
}

}  // namespace tessera::cluster_commands
