// ACL SETUSER, DELUSER, LOAD and SAVE: users change, and clients go whose user is gone or may not listen any more.
#include <fmt/format.h>

#include "server/acl/users.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/settings/shared_commands.h"
#include "server/commands/admin/acl.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/execution/outdated_clients.h"
#include "server/execution/reply_later.h"
#include "server/execution/user_file.h"
#include "server/threads/small_files.h"

namespace tessera {
namespace {

constexpr std::string_view kNoFile =
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER "
    "command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store "
    "users "
    "in the Redis configuration.";

void EndOutdatedClients(CommandContext& ctx, const ChangedUsers& changed) {
  EndOutdatedClients(ctx.services, changed, &ctx.session);
}

}  // namespace

void AclSetuser(CommandContext& ctx) {
  for (size_t i = 2; i < ctx.argv.size(); ++i) ctx.HideArgument(i);
  if (shared::RunOnAllMembers(ctx)) return;
  acl::Users& users = ctx.services.users;
  const std::string error = users.Change(ctx.argv[2], ctx.argv.subspan(3));
  if (!error.empty()) return ctx.reply.Error("ERR " + error);
  // The rules may not be applicable twice, so the result is repeated.
  const std::string rules = users.Find(ctx.argv[2])->Text();
  std::vector<std::string_view> result = {"ACL", "SETUSER", ctx.argv[2], "reset"};
  result.append_range(protocol::SplitWords(rules, " "));
  shared::RepeatOnAllMembers(ctx, result);
  EndOutdatedClients(ctx, {users.Find(ctx.argv[2])});
  ctx.reply.Ok();
}

void AclDeluser(CommandContext& ctx) {
  if (shared::RunOnAllMembers(ctx)) return;
  acl::Users& users = ctx.services.users;
  const Argv names = ctx.argv.subspan(2);
  for (const std::string_view name : names)
    if (name == users.default_user()->name()) return ctx.reply.Error("ERR The 'default' user cannot be removed");
  ChangedUsers deleted;
  for (const std::string_view name : names) {
    const auto user = users.Find(name);
    if (user != nullptr && users.Delete(name)) deleted.insert(user);
  }
  shared::RepeatOnAllMembers(ctx, ctx.argv);
  EndOutdatedClients(ctx, deleted);
  ctx.reply.Integer(static_cast<int64_t>(deleted.size()));
}

void AclLoad(CommandContext& ctx) {
  if (ctx.config.aclfile.empty()) return ctx.reply.Error(kNoFile);
  ChangedUsers before;
  for (const auto& [name, user] : ctx.services.users.all()) before.insert(user);
  SettingsShell* const shared = ctx.services.bus != nullptr ? &ctx.services.bus->settings() : nullptr;
  if (shared != nullptr) {
    acl::Users read(ctx.services.commands);
    read.SetPubsubDefault(ctx.config.acl_pubsub_default);
    if (ctx.services.user_file.Read(read).empty()) shared->OnUsersRead(read);
  }
  const std::string error =
      ctx.services.user_file.Load([shared](std::string_view name) { return shared && shared->SharesUser(name); });
  if (!error.empty())
    return ctx.reply.Error(fmt::format(
        "ERR {}. WARNING: ACL errors detected, no change to the previously active ACL rules was performed", error));
  if (shared != nullptr) shared->OnUsersLoaded();
  EndOutdatedClients(ctx, before);
  ctx.reply.Ok();
}

void AclSave(CommandContext& ctx) {
  if (ctx.config.aclfile.empty()) return ctx.reply.Error(kNoFile);
  FileWorker& file = ctx.services.small_files.users;
  std::function<void()> confirm;
  if (ctx.services.bus != nullptr)
    confirm = ctx.services.bus->settings().BeforeWriting(ConfigurationEdits::File::kUsers);
  file.Run(ctx.services.user_file.PrepareSave(), [confirm](const Error& error) {
    if (confirm && !error) confirm();
  });
  ReplyAfterFiles(ctx, {&file}, WriteOkOrError);
}

}  // namespace tessera
