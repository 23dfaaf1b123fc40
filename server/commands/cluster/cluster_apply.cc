// CLUSTER subcommands for the settings that all nodes share (docs/guides/configuration.md).
#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/cluster_shell.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/settings/shared_changes.h"
#include "server/cluster/settings/shared_commands.h"
#include "server/commands/cluster/cluster.h"
#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/config/options.h"
#include "server/execution/reply_later.h"
#include "server/rows/command_table.h"

namespace tessera::cluster_commands {
namespace {

using shared::RequirePermission;

void ReplyWithValue(protocol::ReplyWriter& reply, shared::Kind kind, std::string_view name, const std::string& body,
                    bool with_secrets) {
  if (kind == shared::kOption)
    return reply.Bulk(with_secrets || !config::Options::IsSensitive(name) ? body : kBlottedOut);
  if (kind != shared::kUser || !with_secrets || body.empty()) return reply.Null();
  reply.Bulk(body);
}

void ReplyWithEntries(protocol::ReplyWriter& reply, const SettingsShell& settings,
                      const SettingsShell::Lacking& lacking, bool with_secrets) {
  const shared::Entries& entries = settings.state().entries;
  const auto at = reply.Defer();
  int64_t count = 0;
  for (const auto& listed : entries) {
    const std::string& name = listed.first;
    const shared::Entry* in_force = shared::InForce(entries, listed, settings.live_since());
    const auto* kind = std::ranges::find(shared::kKindNames, name[0], &shared::KindName::kind);
    if (kind == std::end(shared::kKindNames) || in_force == nullptr) continue;
    const shared::Entry& entry = *in_force;
    ++count;
    reply.Map(7);
    reply.Bulk("kind");
    reply.Bulk(kind->name);
    reply.Bulk("name");
    reply.Bulk(shared::OwnName(name));
    reply.Bulk("value");
    ReplyWithValue(reply, kind->kind, shared::OwnName(name), entry.body, with_secrets);
    reply.Bulk("deleted");
    reply.Integer(entry.body.empty() && (kind->kind == shared::kUser || kind->kind == shared::kFunction) ? 1 : 0);
    reply.Bulk("version");
    reply.Integer(static_cast<int64_t>(entry.version));
    reply.Bulk("lacking");
    const auto nodes = lacking.find(name);
    reply.Array(nodes == lacking.end() ? 0 : std::ssize(nodes->second));
    if (nodes != lacking.end())
      for (const std::string& node : nodes->second) reply.Bulk(node);
    reply.Bulk("temporary");
    reply.Integer(in_force == &listed.second && shared::IsTemporary(entries, listed) ? 1 : 0);
  }
  reply.EndArray(at, count);
}

}  // namespace

void ApplyEverywhere(CommandContext& ctx, ClusterShell& /*shell*/) {
  const CommandTable& commands = ctx.services.commands;
  const Argv inner = ctx.argv.subspan(2);
  const CommandTable::Result found = commands.Find(inner);
  const shared::Builder build =
      found.found == CommandTable::Found::kYes ? shared::FindBuilder(commands.FullName(*found.row)) : nullptr;
  if (build == nullptr)
    return ctx.reply.Error(
        "ERR CLUSTER APPLY takes ACL SETUSER|DELUSER, CONFIG SET, FUNCTION LOAD|DELETE|RESTORE|FLUSH or SCRIPT "
        "LOAD|FLUSH");
  const int64_t arity = found.row->arity;
  if (arity > 0 ? std::ssize(inner) != arity : std::ssize(inner) < -arity)
    return ctx.reply.Error(commands.ArityError(*found.row));
  // proxy-port refuses CLUSTER, so a forwarded client has sent only the inner command.
  shared::RunOnAllNodes(ctx, *found.row, inner, /*as_one_server=*/ctx.session.is_forwarded());
}

void Shared(CommandContext& ctx, ClusterShell& shell) {
  const bool with_secrets = ctx.argv.size() == 3 && protocol::EqualsIgnoreCase(ctx.argv[2], "WITHSECRETS");
  if (ctx.argv.size() != 2 && !with_secrets) return RefuseSubcommandSyntax(ctx);
  if (!RequirePermission(ctx, {"CONFIG", "GET", "*"}) || (with_secrets && !RequirePermission(ctx, {"ACL", "LIST"})))
    return;
  shell.settings().FindLacking([&shell, with_secrets, pending = Defer(ctx, nullptr, Concerns::kSettings)](
                                   const SettingsShell::Lacking& lacking) {
    pending.Finish([&](protocol::ReplyWriter& out) { ReplyWithEntries(out, shell.settings(), lacking, with_secrets); });
  });
}

void Unshare(CommandContext& ctx, ClusterShell& /*shell*/) {
  const auto* kind = std::ranges::find_if(shared::kKindNames, [&](const shared::KindName& one) {
    return protocol::EqualsIgnoreCase(one.name, ctx.argv[2]);
  });
  if (kind == std::end(shared::kKindNames)) return ctx.reply.Error(kSyntaxError);
  std::string_view name = ctx.argv[3];
  using Words = std::vector<std::string_view>;
  const Words command = kind->kind == shared::kUser     ? Words{"ACL", "SETUSER", name}
                        : kind->kind == shared::kOption ? Words{"CONFIG", "SET", name, ""}
                        : kind->kind == shared::kScript ? Words{"SCRIPT", "FLUSH"}
                                                        : Words{"FUNCTION", "DELETE", name};
  if (const config::Option* option = ctx.services.options.Find(name);
      option != nullptr && kind->kind == shared::kOption)
    name = option->name;
  shared::ProposeAndReply(ctx, command,
                          [entry = shared::EntryName(kind->kind, name)](
                              Argv, const shared::State& state, shared::Change& change, protocol::Reply& reply) {
                            reply = {.type = protocol::Reply::Type::kInteger,
                                     .integer = state.entries.contains(entry) ? 1 : 0};
                            if (reply.integer != 0) change.bodies[entry] = std::nullopt;
                            return Error();
                          });
}

void SyncShared(CommandContext& ctx, ClusterShell& shell) {
  // The request can create any user, and +cluster alone must not allow that.
  if (!RequirePermission(ctx, {"ACL", "SETUSER", "-"})) return;
  ctx.PropagateNothing();
  std::string request;
  for (const std::string_view piece : ctx.argv.subspan(2)) request += piece;
  cluster::settings::Request decoded;
  if (!Decode(request, decoded)) return ctx.reply.Error("ERR malformed request");
  if (decoded.receiver != shell.core().self()) return ctx.reply.Error("WRONGNODE The request is for another node");
  shell.settings().Serve(
      decoded, &ctx.session,
      [pending = Defer(ctx, nullptr, Concerns::kSettings)](const cluster::settings::Response& response) {
        pending.Finish([&](protocol::ReplyWriter& reply) { reply.Bulk(Encode(response)); });
      });
}

bool RefuseSlotsIfBehind(CommandContext& ctx, ClusterShell& shell) {
  if (!shell.settings().IsBehind()) return false;
  ctx.reply.Error("TRYAGAIN This node gets no slots while it is catching up with the shared settings");
  return true;
}

}  // namespace tessera::cluster_commands
