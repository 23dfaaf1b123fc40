// ACL, but for what changes users: acl_changes.cc.
#include <fmt/format.h>

#include <random>

#include "server/acl/selector.h"
#include "server/acl/users.h"
#include "server/commands/admin/acl.h"
#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/config/password_hash.h"
#include "server/execution/context.h"
#include "server/execution/permissions.h"
#include "server/rows/categories.h"

namespace tessera {
namespace {

void AclWhoami(CommandContext& ctx) { ctx.reply.Bulk(ctx.session.user->name()); }

void AclUsers(CommandContext& ctx) {
  const auto& users = ctx.services.users.all();
  ctx.reply.Array(static_cast<int64_t>(users.size()));
  for (const auto& [name, user] : users) ctx.reply.Bulk(name);
}

void AclList(CommandContext& ctx) {
  const auto& users = ctx.services.users.all();
  ctx.reply.Array(static_cast<int64_t>(users.size()));
  for (const auto& [name, user] : users) ctx.reply.Bulk(fmt::format("user {} {}", name, user->Text()));
}

// The SHA-256 of the reply to ACL LIST, which is sorted by name. Lengths keep the lines apart.
void AclDigest(CommandContext& ctx) {
  std::string text;
  for (const auto& [name, user] : ctx.services.users.all()) {
    const std::string line = fmt::format("user {} {}", name, user->Text());
    text += fmt::format("{}:{}", line.size(), line);
  }
  ctx.reply.Bulk(config::PasswordHash(text));
}

// Databases are told only where they are limited: Redis knows no such rule.
int64_t FieldsOf(const acl::Selector& selector) { return selector.DatabasesText().empty() ? 3 : 4; }

void ReplyWithRights(protocol::ReplyWriter& reply, const acl::Selector& selector) {
  reply.Bulk("commands");
  reply.Bulk(selector.CommandsText());
  reply.Bulk("keys");
  reply.Bulk(selector.KeysText());
  reply.Bulk("channels");
  reply.Bulk(selector.ChannelsText());
  if (const std::string databases = selector.DatabasesText(); !databases.empty()) {
    reply.Bulk("databases");
    reply.Bulk(databases);
  }
}

void AclGetuser(CommandContext& ctx) {
  const auto user = ctx.services.users.Find(ctx.argv[2]);
  if (user == nullptr) return ctx.reply.Null();
  const std::vector<acl::Selector>& selectors = user->selectors();
  ctx.reply.Map(3 + FieldsOf(selectors[0]));
  ctx.reply.Bulk("flags");
  const std::vector<std::string_view> flags = user->Flags();
  ctx.reply.Set(static_cast<int64_t>(flags.size()));
  for (const std::string_view flag : flags) ctx.reply.Bulk(flag);
  ctx.reply.Bulk("passwords");
  ReplyStrings(ctx.reply, user->password_hashes());
  ReplyWithRights(ctx.reply, selectors[0]);
  ctx.reply.Bulk("selectors");
  ctx.reply.Array(static_cast<int64_t>(selectors.size() - 1));
  for (const acl::Selector& selector : std::span(selectors).subspan(1)) {
    ctx.reply.Map(FieldsOf(selector));
    ReplyWithRights(ctx.reply, selector);
  }
}

void AclCat(CommandContext& ctx) {
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  if (ctx.argv.size() == 2) {
    ctx.reply.Array(static_cast<int64_t>(ctx.services.commands.categories().size()));
    for (const auto& category : ctx.services.commands.categories()) ctx.reply.Bulk(category.name);
    return;
  }
  const uint32_t category = AclCategoryByName(ctx.services.commands.categories(), ctx.argv[2]);
  if (category == 0) return ctx.reply.Error(fmt::format("ERR Unknown category '{}'", ctx.argv[2]));
  const auto at = ctx.reply.Defer();
  int64_t count = 0;
  auto offer = [&](const CommandRow& row) {
    if (!(ctx.services.commands.AllCategoriesOf(row) & category)) return;
    ctx.reply.Bulk(ctx.services.commands.FullName(row));
    ++count;
  };
  for (const CommandRow* row : ctx.services.commands.rows()) {
    offer(*row);
    for (const CommandRow& sub : row->subcommands) offer(sub);
  }
  ctx.reply.EndArray(at, count);
}

void AclGenpass(CommandContext& ctx) {
  constexpr int64_t kMaxBits = 4096;
  int64_t bits = 256;
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  if (ctx.argv.size() == 3) {
    const auto wanted = protocol::ParseInt64(ctx.argv[2]);
    if (!wanted) return ctx.reply.Error(kNotAnInteger);
    if (*wanted <= 0 || *wanted > kMaxBits)
      return ctx.reply.Error(
          "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096");
    bits = *wanted;
  }
  std::random_device entropy;  // getrandom or the like: no generator of ours decides a password
  std::string password;
  for (int64_t i = 0; i < (bits + 3) / 4; ++i) password += "0123456789abcdef"[entropy() & 15];
  ctx.reply.Bulk(password);
}

void AclDryrun(CommandContext& ctx) {
  const auto user = ctx.services.users.Find(ctx.argv[2]);
  if (user == nullptr) return ctx.reply.Error(fmt::format("ERR User '{}' not found", ctx.argv[2]));
  const Argv inner = ctx.argv.subspan(3);
  const CommandTable::Result found = ctx.services.commands.Find(inner);
  if (found.found != CommandTable::Found::kYes)
    return ctx.reply.Error(fmt::format("ERR Command '{}' not found", inner[0]));
  const int argc = static_cast<int>(inner.size());
  if (found.row->arity > 0 ? argc != found.row->arity : argc < -found.row->arity)
    return ctx.reply.Error(ctx.services.commands.ArityError(*found.row));
  const std::string explanation = ctx.services.permissions.Explanation(*user, *found.row, inner, ctx.session.db);
  if (!explanation.empty()) return ctx.reply.Bulk(explanation);
  ctx.reply.Ok();
}

void AclLogShow(CommandContext& ctx) {
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  acl::Log& log = ctx.services.permissions.log();
  int64_t count = 10;
  if (ctx.argv.size() == 3) {
    if (protocol::EqualsIgnoreCase(ctx.argv[2], "reset")) {
      log.Clear();
      return ctx.reply.Ok();
    }
    const auto wanted = protocol::ParseInt64(ctx.argv[2]);
    if (!wanted) return ctx.reply.Error(kNotAnInteger);
    count = std::max<int64_t>(*wanted, 0);
  }
  const size_t shown = std::min(log.entries().size(), static_cast<size_t>(count));
  ctx.reply.Array(static_cast<int64_t>(shown));
  for (size_t i = 0; i < shown; ++i) {
    const acl::Log::Entry& entry = log.entries()[i];
    ctx.reply.Map(10);
    ctx.reply.Bulk("count");
    ctx.reply.Integer(entry.count);
    ctx.reply.Bulk("reason");
    ctx.reply.Bulk(entry.reason);
    ctx.reply.Bulk("context");
    ctx.reply.Bulk(entry.context);
    ctx.reply.Bulk("object");
    ctx.reply.Bulk(entry.object);
    ctx.reply.Bulk("username");
    ctx.reply.Bulk(entry.user);
    ctx.reply.Bulk("age-seconds");
    ctx.reply.Double(static_cast<double>(ctx.now.unix_ms - entry.updated_ms) / 1000);
    ctx.reply.Bulk("client-info");
    ctx.reply.Bulk(entry.client);
    ctx.reply.Bulk("entry-id");
    ctx.reply.Integer(entry.id);
    ctx.reply.Bulk("timestamp-created");
    ctx.reply.Integer(entry.created_ms);
    ctx.reply.Bulk("timestamp-last-updated");
    ctx.reply.Integer(entry.updated_ms);
  }
}

constexpr ArgSpec kAclCatArgs[] = {{.name = "category", .flags = kOptional}};
constexpr std::string_view kOnAllNodes[] = {"request_policy:all_nodes", "response_policy:all_succeeded"};
constexpr ArgSpec kAclDeluserArgs[] = {{.name = "username", .flags = kMultiple}};
constexpr ArgSpec kAclSetuserArgs[] = {{.name = "username"}, {.name = "rule", .flags = kOptional | kMultiple}};
constexpr HistoryEntry kAclSetuserHistory[] = {{"6.2.0", "Channel patterns."},
                                               {"7.0.0", "Selectors and key permissions."}};
constexpr ArgSpec kAclDryrunArgs[] = {
    {.name = "username"}, {.name = "command"}, {.name = "arg", .flags = kOptional | kMultiple}};
constexpr ArgSpec kAclGenpassArgs[] = {{.name = "bits", .type = ArgType::kInteger, .flags = kOptional}};
constexpr ArgSpec kAclGetuserArgs[] = {{.name = "username"}};
constexpr HistoryEntry kAclGetuserHistory[] = {{"6.2.0", "Channel patterns."},
                                               {"7.0.0", "Selectors; key and channel patterns are shown as rules."}};
constexpr ArgSpec kAclLogOperationArgs[] = {{.name = "count", .type = ArgType::kInteger},
                                            {.name = "reset", .type = ArgType::kPureToken, .token = "RESET"}};
constexpr ArgSpec kAclLogArgs[] = {
    {.name = "operation", .type = ArgType::kOneOf, .flags = kOptional, .children = kAclLogOperationArgs}};
constexpr CommandRow kAclSubcommands[] = {
    {.name = "cat",
     .arity = -2,
     .flags = kNoScript | kLoading | kStale,
     .handler = AclCat,
     .group = Group::kServer,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Lists categories, or the commands in one.",
     .args = kAclCatArgs},
    With({.forwarding = Forwarding::kSharedSetting},
         AdminSubcommand("deluser", -3, AclDeluser, "6.0.0", "O(N) in the number of clients.",
                         "Deletes users and disconnects their clients.", kAclDeluserArgs, kOnAllNodes)),
    AdminSubcommand("digest", 2, AclDigest, "9.2.0", "O(N) in the number of users.",
                    "Returns a fingerprint of the rules of all users."),
    AdminSubcommand("dryrun", -4, AclDryrun, "7.0.0", "O(1)", "Checks whether a user may execute a command.",
                    kAclDryrunArgs),
    {.name = "genpass",
     .arity = -2,
     .flags = kNoScript | kLoading | kStale,
     .handler = AclGenpass,
     .group = Group::kServer,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Generates a random password.",
     .args = kAclGenpassArgs},
    AdminSubcommand("getuser", 3, AclGetuser, "6.0.0", "O(N) in the number of rules of the user.",
                    "Shows the rules of a user.", kAclGetuserArgs, {}, kAclGetuserHistory),
    HelpSubcommand(Group::kServer, "6.0.0"),
    AdminSubcommand("list", 2, AclList, "6.0.0", "O(N) in the number of users.", "Lists the rules of all users."),
    With({.forwarding = Forwarding::kAllNodes, .merging = Merging::kAllSucceed},
         AdminSubcommand("load", 2, AclLoad, "6.0.0", "O(N) in the number of users and clients.",
                         "Reloads all users from the ACL file.")),
    With({.forwarding = Forwarding::kAllNodes, .merging = Merging::kNewestDenials},
         AdminSubcommand("log", -2, AclLogShow, "6.0.0", "O(N) in the number of entries shown.",
                         "Lists recent denied commands and failed authentications.", kAclLogArgs)),
    With({.forwarding = Forwarding::kAllNodes, .merging = Merging::kAllSucceed},
         AdminSubcommand("save", 2, AclSave, "6.0.0", "O(N) in the number of users.",
                         "Writes all users into the ACL file.", {}, kOnAllNodes)),
    With({.forwarding = Forwarding::kSharedSetting},
         AdminSubcommand("setuser", -3, AclSetuser, "6.0.0", "O(N) in the number of rules and clients.",
                         "Creates a user, or changes its rules.", kAclSetuserArgs, kOnAllNodes, kAclSetuserHistory)),
    AdminSubcommand("users", 2, AclUsers, "6.0.0", "O(N) in the number of users.", "Lists the names of all users."),
    {.name = "whoami",
     .arity = 2,
     .flags = kNoScript | kLoading | kStale,
     .handler = AclWhoami,
     .group = Group::kServer,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Returns the user of this connection."},
};
constexpr CommandRow kAclTable[] = {
    With(
        {.forwarding = Forwarding::kEntryNode},
        ContainerCommand("acl", Group::kServer, "6.0.0", "Commands for users and their permissions.", kAclSubcommands)),
};

}  // namespace

std::span<const CommandRow> AclCommands() { return kAclTable; }

}  // namespace tessera
