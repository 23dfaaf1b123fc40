#include "server/cluster/settings/shared_commands.h"

#include <memory>
#include <string>
#include <utility>

#include "server/base/one_line.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/settings/shared_changes.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/permissions.h"
#include "server/execution/reply_later.h"
#include "server/execution/server_state.h"
#include "server/records/log.h"
#include "server/rows/command_table.h"

namespace tessera::shared {
namespace {

// A client may need the permission for a command that rename-command has disabled.
const CommandRow& RowOf(const Services& services, Argv command) { return *services.commands.FindInLog(command).row; }

BuildWithReply BuilderFor(Services& services, const CommandRow& row, bool as_one_server) {
  return [&services, build = FindBuilder(services.commands.FullName(row)), writes = row.has(kWrite), as_one_server](
             Argv argv, const State& state, Change& change, protocol::Reply& reply) -> Error {
    if (writes && services.server_state.is_loading()) return "LOADING Redis is loading the dataset in memory";
    return build({services, argv, state, change, reply, services.bus->settings().live_since(), as_one_server});
  };
}

// A group whose nodes may only replicate cannot share anything, but its clients may need CONFIG SET to start.
bool IsForAllMembers(const CommandContext& ctx) {
  if (!ctx.session.via_primary_port) return false;
  if (ctx.services.bus->settings().MayLogInAtOthers()) return true;
  log::Warning(
      "The command {} changes only this member, because the nodes' user lacks +cluster|syncshared +acl|setuser",
      ctx.services.commands.FullName(ctx.row));
  return false;
}

}  // namespace

bool RequirePermission(CommandContext& ctx, const std::vector<std::string_view>& command) {
  const std::string refusal = ctx.services.permissions.Refusal(ctx.session, RowOf(ctx.services, command), command,
                                                               ctx.session.db, Permissions::Context::kNone);
  if (!refusal.empty()) ctx.reply.Error(refusal);
  return refusal.empty();
}

void ProposeAndReply(CommandContext& ctx, const std::vector<std::string_view>& command, BuildWithReply build) {
  using Type = protocol::Reply::Type;
  if (!RequirePermission(ctx, command)) return;
  const auto reply = std::make_shared<protocol::Reply>();
  const Concerns concerns = RowOf(ctx.services, command).has(kWrite) ? Concerns::kDataset : Concerns::kSettings;
  ctx.services.bus->settings().Propose(
      [&services = ctx.services, id = ctx.session.id, reply, build = std::move(build),
       arguments = std::vector<std::string>(command.begin(), command.end())](const State& state,
                                                                             Change& change) -> Error {
        // This node may have learned only now that the client's user was deleted or restricted.
        const std::vector<std::string_view> argv(arguments.begin(), arguments.end());
        const Session* client = services.clients.Find(id);
        if (client == nullptr || !services.permissions.Allows(*client, RowOf(services, argv), argv))
          return "NOPERM The user has lost the permission for this change";
        *reply = {.type = Type::kSimple};
        return build(argv, state, change, *reply);
      },
      [reply, pending = Defer(ctx, nullptr, concerns)](const Error& error) {
        pending.Finish([&](protocol::ReplyWriter& out) {
          if (error) return out.Error(error.text());
          if (reply->type == Type::kInteger) return out.Integer(reply->integer);
          reply->type == Type::kBulk ? out.Bulk(reply->text) : out.Ok();
        });
      });
}

void RunOnAllNodes(CommandContext& ctx, const CommandRow& row, Argv command, bool as_one_server) {
  ProposeAndReply(ctx, {command.begin(), command.end()}, BuilderFor(ctx.services, row, as_one_server));
}

bool RunOnAllMembers(CommandContext& ctx) {
  if (!MayBlock(ctx) || !IsForAllMembers(ctx)) return false;
  RunOnAllNodes(ctx, ctx.row, ctx.argv, /*as_one_server=*/true);
  return true;
}

void RepeatOnAllMembers(CommandContext& ctx, Argv command) {
  if (MayBlock(ctx) || !IsForAllMembers(ctx)) return;
  const auto build = [build = BuilderFor(ctx.services, ctx.row, /*as_one_server=*/true),
                      arguments = std::vector<std::string>(command.begin(), command.end())](const State& state,
                                                                                            Change& change) {
    protocol::Reply ignored;
    return build(std::vector<std::string_view>(arguments.begin(), arguments.end()), state, change, ignored);
  };
  ctx.services.bus->settings().Propose(build, [name = ctx.services.commands.FullName(ctx.row)](const Error& error) {
    if (error)
      log::Warning("The command {} of a transaction has not reached the other members: {}", name,
                   OneLine(error.text()));
  });
}

}  // namespace tessera::shared
