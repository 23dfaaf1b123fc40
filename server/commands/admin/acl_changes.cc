// ACL SETUSER, DELUSER, LOAD and SAVE: users change, and clients go whose user is gone or may not listen any more.
#include <fmt/core.h>

#include <memory>
#include <unordered_set>
#include <vector>

#include "server/acl/users.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/commands/admin/acl.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/execution/user_file.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr std::string_view kNoFile =
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER "
    "command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store "
    "users "
    "in the Redis configuration.";

bool MayListenOn(const PubSub& pubsub, const Session& session) {
  using Kind = PubSub::Kind;
  if (!session.subscribed.any()) return true;
  for (const Kind kind : {Kind::kChannel, Kind::kPattern, Kind::kShardChannel})
    for (const std::string& name : pubsub.NamesOf(session, kind))
      if (!session.user->AllowsChannel(name, kind == Kind::kPattern)) return false;
  return true;
}

// The clients of these users, which have changed or are deleted.
void EndOutdatedClients(CommandContext& ctx, const std::unordered_set<std::shared_ptr<const acl::User>>& changed) {
  std::vector<Session*> outdated;
  for (const auto& [id, session] : ctx.services.clients.all()) {
    if (!changed.contains(session->user)) continue;
    const bool deleted = ctx.services.users.Find(session->user->name()) != session->user;
    if (deleted || !MayListenOn(ctx.services.pubsub, *session)) outdated.push_back(session);
  }
  for (Session* session : outdated) {
    if (session->link == nullptr) continue;
    if (session == &ctx.session) {
      session->link->CloseAfterReply();
    } else {
      session->link->CloseNow("its user was deleted or lost access to a channel");
    }
  }
}

}  // namespace

void AclSetuser(CommandContext& ctx) {
  for (size_t i = 2; i < ctx.argv.size(); ++i) ctx.HideArgument(i);
  acl::Users& users = ctx.services.users;
  const std::string error = users.Change(ctx.argv[2], ctx.argv.subspan(3));
  if (!error.empty()) return ctx.reply.Error("ERR " + error);
  EndOutdatedClients(ctx, {users.Find(ctx.argv[2])});
  ctx.reply.Ok();
}

void AclDeluser(CommandContext& ctx) {
  acl::Users& users = ctx.services.users;
  const Argv names = ctx.argv.subspan(2);
  for (const std::string_view name : names)
    if (name == users.default_user()->name()) return ctx.reply.Error("ERR The 'default' user cannot be removed");
  std::unordered_set<std::shared_ptr<const acl::User>> deleted;
  for (const std::string_view name : names) {
    const auto user = users.Find(name);
    if (user != nullptr && users.Delete(name)) deleted.insert(user);
  }
  EndOutdatedClients(ctx, deleted);
  ctx.reply.Integer(static_cast<int64_t>(deleted.size()));
}

void AclLoad(CommandContext& ctx) {
  if (ctx.config.aclfile.empty()) return ctx.reply.Error(kNoFile);
  std::unordered_set<std::shared_ptr<const acl::User>> before;
  for (const auto& [name, user] : ctx.services.users.all()) before.insert(user);
  const std::string error = ctx.services.user_file.Load();
  if (!error.empty())
    return ctx.reply.Error(fmt::format(
        "ERR {}. WARNING: ACL errors detected, no change to the previously active ACL rules was performed", error));
  EndOutdatedClients(ctx, before);
  ctx.reply.Ok();
}

void AclSave(CommandContext& ctx) {
  if (ctx.config.aclfile.empty()) return ctx.reply.Error(kNoFile);
  const std::string error = ctx.services.user_file.Save();
  if (error.empty()) return ctx.reply.Ok();
  log::Warning("ACL SAVE failed: {}", error);
  ctx.reply.Error("ERR There was an error trying to save the ACLs: " + error);
}

}  // namespace tessera
