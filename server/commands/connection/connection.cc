// Commands about the connection itself: AUTH, HELLO, RESET, SELECT, PING, ECHO, QUIT.
#include <fmt/format.h>

#include <limits>

#include "server/acl/users.h"
#include "server/base/version.h"
#include "server/clients/client_info.h"
#include "server/clients/clients.h"
#include "server/clients/monitors.h"
#include "server/clients/port_switch.h"
#include "server/clients/pubsub.h"
#include "server/clients/watches.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/databases.h"
#include "server/commands/credentials.h"
#include "server/commands/data.h"
#include "server/commands/table.h"
#include "server/config/config.h"
#include "server/config/password_hash.h"
#include "server/config/supervision.h"
#include "server/execution/permissions.h"
#include "server/execution/tracking.h"
#include "server/replication/replication.h"

namespace tessera {
namespace {

using protocol::ArgReader;

constexpr std::string_view kWrongPass = "WRONGPASS invalid username-password pair or user is disabled.";

constexpr std::string_view kHealthLogin = "health check";

// May run what conf/tessera-health sends. CLIENT LIST shows the name, so it has no space.
std::shared_ptr<const acl::User> HealthUser(const acl::Users& users) {
  auto user = std::make_shared<acl::User>(*users.FindOrPowerless("(health)"));
  for (const std::string_view rule : {"reset", "+ping", "+info", "+cluster|nodes", "+cluster|drain"}) user->Apply(rule);
  return user;
}

// proxy-port forwards requests under the user's name, which this login lacks. Hashes hide the time of the comparison.
bool IsLoginOfOwnProgram(const CommandContext& ctx, std::string_view user, std::string_view password) {
  const std::string expected(user == config::kSupervisorUser ? config::SupervisorPassword()
                             : user == kHealthLogin        ? ctx.config.health_password
                                                             : std::string_view());
  return !expected.empty() && !ctx.session.sees_one_server() &&
         config::PasswordHash(std::string(password)) == config::PasswordHash(expected);
}

void Auth(CommandContext& ctx) {
  for (size_t i = 1; i < ctx.argv.size(); ++i) ctx.HideArgument(i);
  if (ctx.argv.size() > 3) return ctx.reply.Error(kSyntaxError);
  const bool named = ctx.argv.size() == 3;
  if (named && ctx.argv[1] == "internal connection") {
    if (ctx.services.cluster == nullptr || !ctx.services.cluster->IsInternalSecret(ctx.argv[2]))
      return ctx.reply.Error(kWrongPass);
    ctx.session.of_node = ctx.session.authenticated = true;
    ctx.session.user = acl::User::Unjudged();
    return ctx.reply.Ok();
  }
  if (named && IsLoginOfOwnProgram(ctx, ctx.argv[1], ctx.argv[2])) {
    ctx.session.authenticated = true;
    ctx.session.user = ctx.argv[1] == kHealthLogin ? HealthUser(ctx.services.users) : acl::User::Unjudged();
    return ctx.reply.Ok();
  }
  if (!named && ctx.services.users.default_user()->has_no_password())
    return ctx.reply.Error(
        "ERR AUTH <password> called without any password configured for the default user. Are you sure your "
        "configuration is correct?");
  if (!ctx.services.permissions.LogIn(ctx.session, named ? ctx.argv[1] : "default", ctx.argv.back(), ctx.argv[0]))
    return ctx.reply.Error(kWrongPass);
  ctx.reply.Ok();
}

// docs/internals/proxy.md describes how the tools reach the nodes with this.
void OfferDataPort(CommandContext& ctx, std::string_view wanted) {
  const int64_t port = ctx.session.tls ? ctx.config.tls_port : ctx.config.port;
  auto* link = config::HasSupervisor() ? dynamic_cast<PortSwitch*>(ctx.session.link) : nullptr;
  ctx.reply.Array(3);
  ctx.reply.Integer(port);
  ctx.reply.Integer(link != nullptr ? 1 : 0);
  ctx.reply.Bulk(ctx.session.peer);
  if (link != nullptr && protocol::ParseInt64(wanted) == port) link->SwitchToDataPort();
}

void Hello(CommandContext& ctx) {
  HideCredentials(ctx);
  int64_t version = 0;
  if (ctx.argv.size() >= 2) {
    const auto wanted = protocol::ParseInt64(ctx.argv[1]);
    if (!wanted) return ctx.reply.Error("ERR Protocol version is not an integer or out of range");
    version = *wanted;
    if (version < 2 || version > 3) return ctx.reply.Error("NOPROTO unsupported protocol version");
  }
  std::optional<std::pair<std::string_view, std::string_view>> credentials;
  std::optional<std::string_view> name, data_port;
  ArgReader args(ctx.argv, 2);
  while (args.HasNext()) {
    if (args.Check("AUTH", 2)) {
      const std::string_view user = args.Next();
      credentials = {user, args.Next()};
    } else if (args.Check("SETNAME", 1)) {
      name = args.Next();
      if (!IsValidClientText(*name)) return ctx.reply.Error(kBadClientName);
    } else if (ctx.session.via_proxy_port && args.Check("DATAPORT", 1)) {
      data_port = args.Next();
    } else {
      return ctx.reply.Error(fmt::format("ERR Syntax error in HELLO option '{}'", args.Peek()));
    }
  }
  if (credentials && !ctx.services.permissions.LogIn(ctx.session, credentials->first, credentials->second, ctx.argv[0]))
    return ctx.reply.Error(kWrongPass);
  if (!ctx.session.logged_in())
    return ctx.reply.Error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> "
        "<pass> option can be used to authenticate the client and select the RESP protocol version at the same time");
  if (data_port) return OfferDataPort(ctx, *data_port);
  if (name) ctx.session.name = *name;
  if (version != 0) ctx.reply.set_version(static_cast<int>(version));

  const std::string& zone = ctx.config.availability_zone;
  ctx.reply.Map(zone.empty() ? 7 : 8);
  ctx.reply.Bulk("server");
  ctx.reply.Bulk("redis");
  ctx.reply.Bulk("version");
  ctx.reply.Bulk(ctx.config.redis_version);
  ctx.reply.Bulk("proto");
  ctx.reply.Integer(ctx.reply.version());
  ctx.reply.Bulk("id");
  ctx.reply.Integer(static_cast<int64_t>(ctx.session.id));
  ctx.reply.Bulk("mode");
  ctx.reply.Bulk(ctx.services.in_cluster() && !ctx.session.via_proxy_port ? "cluster" : "standalone");
  ctx.reply.Bulk("role");
  ctx.reply.Bulk(ctx.services.replication.shown_as_replica() && !ctx.session.via_proxy_port ? "replica" : "master");
  ctx.reply.Bulk("modules");
  ctx.reply.Array(0);
  if (zone.empty()) return;
  ctx.reply.Bulk("availability_zone");
  ctx.reply.Bulk(zone);
}

void Ping(CommandContext& ctx) {
  if (ctx.argv.size() > 2) return RefuseArity(ctx);
  if (ctx.session.subscribed.any() && ctx.reply.version() == 2) {
    ctx.reply.Array(2);
    ctx.reply.Bulk("pong");
    ctx.reply.Bulk(ctx.argv.size() == 2 ? ctx.argv[1] : std::string_view());
  } else if (ctx.argv.size() == 2) {
    ctx.reply.Bulk(ctx.argv[1]);
  } else {
    ctx.reply.SimpleString("PONG");
  }
}

void Echo(CommandContext& ctx) { ctx.reply.Bulk(ctx.argv[1]); }

void Quit(CommandContext& ctx) {
  ctx.reply.Ok();
  if (ctx.session.link != nullptr) ctx.session.link->CloseAfterReply();
}

void Reset(CommandContext& ctx) {
  Session& session = ctx.session;
  if (session.kind != SessionKind::kNormal) return ctx.reply.Error("ERR can only reset normal client connections");
  ctx.services.watches.Unwatch(session);
  ctx.services.pubsub.Forget(session);
  ctx.services.tracking.Stop(session);
  ctx.services.monitors.Remove(session);
  session.transaction = {};
  session.db = 0;
  session.readonly = session.asking = session.no_evict = session.no_touch = session.import_source = false;
  ctx.services.clients.maintenance().Unsubscribe(session);
  session.reply_mode = ReplyMode::kOn;
  session.name.clear();
  session.fieldsets.reset();
  ctx.services.permissions.LogOut(session);
  ctx.reply.set_version(2);
  ctx.reply.SimpleString("RESET");
}

void Select(CommandContext& ctx) {
  ArgReader args(ctx.argv);
  const int64_t index = args.NextIntBetween(std::numeric_limits<int32_t>::min(), std::numeric_limits<int32_t>::max());
  if (!args.ok()) return ctx.reply.Error(args.error());
  const int count = DatabaseCountFor(ctx.services, ctx.session);
  if (ctx.services.in_cluster() && count == 1 && index != 0 && !ctx.session.sees_one_server())
    return ctx.reply.Error("ERR SELECT is not allowed in cluster mode");
  if (index < 0 || index >= count) return ctx.reply.Error(kDbOutOfRange);
  ctx.session.db = static_cast<int>(index);
  ctx.reply.Ok();
}

constexpr ArgSpec kAuthArgs[] = {{.name = "username", .flags = kOptional, .since = "6.0.0"}, {.name = "password"}};
constexpr HistoryEntry kAuthHistory[] = {{"6.0.0", "Takes a user name too."}};
constexpr ArgSpec kEchoArgs[] = {{.name = "message"}};
constexpr ArgSpec kHelloArgumentsUsernamePasswordArgs[] = {{.name = "username"}, {.name = "password"}};
constexpr ArgSpec kHelloArgumentsArgs[] = {{.name = "protover", .type = ArgType::kInteger},
                                           {.name = "username_password",
                                            .type = ArgType::kBlock,
                                            .flags = kOptional,
                                            .token = "AUTH",
                                            .children = kHelloArgumentsUsernamePasswordArgs},
                                           {.name = "clientname", .flags = kOptional, .token = "SETNAME"}};
constexpr ArgSpec kHelloArgs[] = {
    {.name = "arguments", .type = ArgType::kBlock, .flags = kOptional, .children = kHelloArgumentsArgs}};
constexpr HistoryEntry kHelloHistory[] = {
    {"6.2.0", "The version became optional; without it the connection is described."}};
constexpr ArgSpec kPingArgs[] = {{.name = "message", .flags = kOptional}};
constexpr std::string_view kPingTips[] = {"request_policy:all_shards", "response_policy:all_succeeded"};
constexpr ArgSpec kSelectArgs[] = {{.name = "index", .type = ArgType::kInteger}};
constexpr CommandRow kConnectionTable[] = {
    {.name = "auth",
     .arity = -2,
     .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy,
     .acl = kAclConnection,
     .handler = Auth,
     .group = Group::kConnection,
     .since = "1.0.0",
     .complexity = "O(N) in the number of passwords of the user.",
     .summary = "Authenticates the connection.",
     .args = kAuthArgs,
     .history = kAuthHistory,
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "echo",
     .arity = 2,
     .flags = kLoading | kStale | kFast | kOnlyAnswers,
     .acl = kAclConnection,
     .handler = Echo,
     .group = Group::kConnection,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Replies with its argument.",
     .args = kEchoArgs,
     .across = {.forwarding = Forwarding::kStateless}},
    {.name = "hello",
     .arity = -1,
     .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy,
     .acl = kAclConnection,
     .handler = Hello,
     .group = Group::kConnection,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Chooses the protocol version; may authenticate and name the connection.",
     .args = kHelloArgs,
     .history = kHelloHistory,
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "ping",
     .arity = -1,
     .flags = kFast | kWhileSubscribed | kNeedsDisk | kOnlyAnswers,
     .acl = kAclConnection,
     .handler = Ping,
     .group = Group::kConnection,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns PONG, or the given text.",
     .args = kPingArgs,
     .tips = kPingTips,
     .across = {.forwarding = Forwarding::kStateless}},
    {.name = "quit",
     .arity = -1,
     .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy | kTransactionControl | kWhileSubscribed,
     .acl = kAclConnection,
     .handler = Quit,
     .group = Group::kConnection,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Closes the connection.",
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "reset",
     .arity = 1,
     .flags = kNoScript | kLoading | kStale | kFast | kNoAuth | kAllowBusy | kTransactionControl | kWhileSubscribed,
     .acl = kAclConnection,
     .handler = Reset,
     .group = Group::kConnection,
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Resets the connection to its initial state.",
     .across = {.forwarding = Forwarding::kEndsWatches}},
    {.name = "select",
     .arity = 2,
     .flags = kLoading | kStale | kFast | kInStream,
     .acl = kAclConnection,
     .handler = Select,
     .group = Group::kConnection,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Chooses the database for the commands that follow.",
     .args = kSelectArgs,
     .databases = NamedDatabases::kOnlyFirst,
     .across = {.forwarding = Forwarding::kSession}},
};

}  // namespace

std::span<const CommandRow> ConnectionCommands() { return kConnectionTable; }

}  // namespace tessera
