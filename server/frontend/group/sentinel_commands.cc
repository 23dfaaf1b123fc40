#include "server/frontend/group/sentinel_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <optional>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "protocol/glob.h"
#include "protocol/number.h"
#include "server/acl/users.h"
#include "server/clients/client_info.h"
#include "server/config/option.h"
#include "server/config/password_hash.h"
#include "server/config/text_file.h"
#include "server/execution/dispatcher.h"
#include "server/execution/permissions.h"
#include "server/frontend/group/sentinel_catalog.h"
#include "server/frontend/group/sentinel_format.h"
#include "server/metrics/info.h"

namespace tessera::sentinel {
namespace {

using protocol::EqualsIgnoreCase;

constexpr std::string_view kWrongPassword = "WRONGPASS invalid username-password pair or user is disabled.";
// Bounds the memory of a client that needs no password. Sentinel has about forty channels.
constexpr size_t kSubscriptionsMax = 1000, kChannelBytesMax = 256;

// ---- the connection

std::string OptionNamed(const Context& ctx, std::string_view name) {
  return config::OptionText(ctx.config, *config::FindOption(name));
}

bool AdmitsAclUsers(const Context& ctx) { return OptionNamed(ctx, "sentinel-acl-users") == "yes"; }

bool LogIn(Context& ctx, std::string_view user, std::string_view password) {
  const std::string& wanted = ctx.config.sentinel_password;
  // Hashes are compared, so that the time taken reveals nothing about the password.
  const std::string given = config::PasswordHash(std::string(password)), typed(config::SecretIn(wanted));
  const bool matches =
      given == config::PasswordHash(wanted) || (!typed.empty() && given == config::PasswordHash(typed));
  if (user == "default" && (wanted.empty() || matches)) {
    ctx.session.authenticated = true;
    ctx.session.user = acl::User::Unjudged();
    return true;
  }
  if (!AdmitsAclUsers(ctx)) return false;
  // A user without a password would open the port to everybody.
  const auto known = ctx.services.users.Find(user);
  if (known != nullptr && known->has_no_password() && !wanted.empty()) return false;
  return ctx.services.permissions.LogIn(ctx.session, user, password, "AUTH");
}

// Otherwise the others may have elected a primary that this node does not know.
bool KnowsPrimary(const Context& ctx) { return ctx.view.has_majority && ctx.view.primary() != nullptr; }

// Every client library tries its next Sentinel after a connection error, and many do not after an error reply.
void SendToAnotherSentinel(Context& ctx) { ctx.session.link->CloseAfterReply(); }

bool IsLoggedIn(const Context& ctx) { return ctx.session.authenticated || ctx.config.sentinel_password.empty(); }

void Auth(Context& ctx) {
  protocol::ReplyWriter& reply = ctx.session.reply;
  if (ctx.argv.size() > 3) return reply.Error(protocol::kSyntaxError);
  if (ctx.argv.size() == 2 && ctx.config.sentinel_password.empty() && !AdmitsAclUsers(ctx))
    return reply.Error(
        "ERR AUTH <password> called without any password configured for the default user. Are you sure your "
        "configuration is correct?");
  LogIn(ctx, ctx.argv.size() == 3 ? ctx.argv[1] : "default", ctx.argv.back()) ? reply.Ok()
                                                                              : reply.Error(kWrongPassword);
}

void Hello(Context& ctx) {
  // Lettuce asks only the first Sentinel whose handshake succeeds.
  if (!KnowsPrimary(ctx)) return SendToAnotherSentinel(ctx);
  protocol::ReplyWriter& reply = ctx.session.reply;
  const auto version = ctx.argv.size() >= 2 ? protocol::ParseInt64(ctx.argv[1]) : reply.version();
  if (!version) return reply.Error("ERR Protocol version is not an integer or out of range");
  if (*version < 2 || *version > 3) return reply.Error("NOPROTO unsupported protocol version");
  std::optional<std::string_view> user, name;
  std::string_view password;
  for (protocol::ArgReader args(ctx.argv, 2); args.HasNext();) {
    if (args.Check("AUTH", 2)) {
      user = args.Next();
      password = args.Next();
    } else if (args.Check("SETNAME", 1)) {
      name = args.Next();
      if (!IsValidClientText(*name)) return reply.Error(kBadClientName);
    } else {
      return reply.Error(fmt::format("ERR Syntax error in HELLO option '{}'", args.Peek()));
    }
  }
  if (user && !LogIn(ctx, *user, password)) return reply.Error(kWrongPassword);
  if (!IsLoggedIn(ctx))
    return reply.Error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> "
        "<pass> option can be used to authenticate the client and select the RESP protocol version at the same time");
  if (name) ctx.session.name = *name;
  reply.set_version(static_cast<int>(*version));
  reply.Map(6);
  for (const std::string_view text : {"server", "redis", "version", ctx.config.redis_version.c_str(), "proto"})
    reply.Bulk(text);
  reply.Integer(*version);
  reply.Bulk("id");
  reply.Integer(static_cast<int64_t>(ctx.session.id));
  for (const std::string_view text : {"mode", "sentinel", "modules"}) reply.Bulk(text);
  reply.Array(0);
}

bool OnlyListens(const Session& session) { return session.subscribed.any() && session.reply.version() == 2; }

void Ping(Context& ctx) {
  protocol::ReplyWriter& reply = ctx.session.reply;
  if (ctx.argv.size() > 2) return reply.Error("ERR wrong number of arguments for 'ping' command");
  if (!OnlyListens(ctx.session)) return ctx.argv.size() == 2 ? reply.Bulk(ctx.argv[1]) : reply.SimpleString("PONG");
  reply.Array(2);
  reply.Bulk("pong");
  reply.Bulk(ctx.argv.size() == 2 ? ctx.argv[1] : "");
}

void Quit(Context& ctx) {
  ctx.session.reply.Ok();
  ctx.session.link->CloseAfterReply();
}

void ClientId(Context& ctx) { ctx.session.reply.Integer(static_cast<int64_t>(ctx.session.id)); }

void ClientGetName(Context& ctx) {
  ctx.session.name.empty() ? ctx.session.reply.Null() : ctx.session.reply.Bulk(ctx.session.name);
}

void ClientSetName(Context& ctx) {
  if (!IsValidClientText(ctx.argv[2])) return ctx.session.reply.Error(kBadClientName);
  ctx.session.name = ctx.argv[2];
  ctx.session.reply.Ok();
}

void ClientSetInfo(Context& ctx) {
  const bool is_name = EqualsIgnoreCase(ctx.argv[2], "lib-name");
  if (!is_name && !EqualsIgnoreCase(ctx.argv[2], "lib-ver"))
    return ctx.session.reply.Error(fmt::format("ERR Unrecognized option '{}'", ctx.argv[2]));
  if (!IsValidClientText(ctx.argv[3]))
    return ctx.session.reply.Error(
        fmt::format("ERR {} cannot contain spaces, newlines or special characters.", ctx.argv[2]));
  (is_name ? ctx.session.lib_name : ctx.session.lib_version) = ctx.argv[3];
  ctx.session.reply.Ok();
}

std::string ClientLine(const Context& ctx, const Context::Peer& peer) {
  // The session cannot refer to a command of this port.
  constexpr std::string_view kNoCommand = " cmd=NULL";
  std::string line = DescribeClient(peer.session, ctx.services.commands, ctx.now_us) + "\n";
  return line.replace(line.find(kNoCommand), kNoCommand.size(), fmt::format(" cmd={}", peer.last_command));
}

void ClientInfo(Context& ctx) { ctx.session.reply.Verbatim("txt", ClientLine(ctx, {ctx.session, ctx.last_command})); }

void ClientList(Context& ctx) {
  protocol::ReplyWriter& reply = ctx.session.reply;
  std::optional<ClientType> type;
  std::vector<int64_t> ids;
  protocol::ArgReader args(ctx.argv, 2);
  if (ctx.argv.size() == 4 && args.Check("TYPE")) {
    type = ClientTypeByName(args.Next());
    if (!type) return reply.Error(fmt::format("ERR Unknown client type '{}'", ctx.argv[3]));
  } else if (args.Check("ID", 1)) {
    while (args.HasNext()) ids.push_back(args.NextInt("ERR Invalid client ID"));
  } else if (args.HasNext()) {
    args.SyntaxError();
  }
  if (!args.ok()) return reply.Error(args.error());
  std::ranges::sort(ids);
  std::string text;
  for (const Context::Peer& peer : ctx.list_clients())
    if ((!type || TypeOf(peer.session) == *type) &&
        (ids.empty() || std::ranges::binary_search(ids, static_cast<int64_t>(peer.session.id))))
      text += ClientLine(ctx, peer);
  reply.Verbatim("txt", text);
}

void WhoAmI(Context& ctx) { ctx.session.reply.Bulk(ctx.session.user->name()); }

void Info(Context& ctx) {
  const auto names = ctx.argv.subspan(1);
  std::string text;
  const auto add = [&](std::string_view title, const std::string& lines) {
    const auto selects = [&](std::string_view name) {
      return EqualsIgnoreCase(name, title) || EqualsIgnoreCase(name, "default") || EqualsIgnoreCase(name, "all") ||
             EqualsIgnoreCase(name, "everything");
    };
    if (names.empty() || std::ranges::any_of(names, selects))
      text += fmt::format("{}# {}\r\n{}", text.empty() ? "" : "\r\n", title, lines);
  };
  add("Server", fmt::format("redis_version:{}\r\nredis_mode:sentinel\r\nprocess_id:{}\r\nrun_id:{}\r\ntcp_port:{}\r\n"
                            "uptime_in_seconds:{}\r\nuptime_in_days:{}\r\n",
                            ctx.config.redis_version, getpid(), RunId(), ctx.config.sentinel_port, ctx.uptime_s,
                            ctx.uptime_s / 86400));
  add("Clients",
      fmt::format("connected_clients:{}\r\nmaxclients:{}\r\n", ctx.connected_clients, ctx.config.maxclients));
  add("Sentinel", InfoLines(ctx.view, ctx.client));
  ctx.session.reply.Bulk(text);
}

void Role(Context& ctx) {
  ctx.session.reply.Array(2);
  ctx.session.reply.Bulk("sentinel");
  ctx.session.reply.Array(1);
  ctx.session.reply.Bulk(ctx.view.name);
}

// ---- events

void ConfirmSubscription(Session& session, std::string_view command, std::optional<std::string_view> name) {
  session.reply.Push(3);
  session.reply.Bulk(command);
  name ? session.reply.Bulk(*name) : session.reply.Null();
  session.reply.Integer(static_cast<int64_t>(session.subscribed.count()));
}

template <PubSub::Kind kind>
void Subscribe(Context& ctx) {
  const auto names = ctx.argv.subspan(1);
  if (ctx.session.subscribed.count() + names.size() > kSubscriptionsMax ||
      std::ranges::any_of(names, [](std::string_view name) { return name.size() > kChannelBytesMax; }))
    return ctx.session.reply.Error(
        fmt::format("ERR sentinel-port allows at most {} subscriptions of at most {} bytes each", kSubscriptionsMax,
                    kChannelBytesMax));
  for (const std::string_view name : names) {
    ctx.events.Subscribe(ctx.session, kind, name);
    ConfirmSubscription(ctx.session, kind == PubSub::Kind::kPattern ? "psubscribe" : "subscribe", name);
  }
}

template <PubSub::Kind kind>
void Unsubscribe(Context& ctx) {
  const std::string_view command = kind == PubSub::Kind::kPattern ? "punsubscribe" : "unsubscribe";
  std::vector<std::string> names(ctx.argv.begin() + 1, ctx.argv.end());
  if (names.empty()) names = ctx.events.NamesOf(ctx.session, kind);
  if (names.empty()) ConfirmSubscription(ctx.session, command, std::nullopt);
  for (const std::string& name : names) {
    ctx.events.Unsubscribe(ctx.session, kind, name);
    ConfirmSubscription(ctx.session, command, name);
  }
}

void Publish(Context& ctx) {
  ctx.session.reply.Error(ctx.argv[1] == "__sentinel__:hello"
                              ? "ERR A failover group does not work together with other Sentinels"
                              : "ERR Only HELLO messages are accepted by Sentinel instances.");
}

// ---- SENTINEL

void WriteFields(protocol::ReplyWriter& reply, const Fields& fields) {
  reply.Map(static_cast<int64_t>(fields.size()));
  for (const auto& [name, value] : fields) {
    reply.Bulk(name);
    reply.Bulk(value);
  }
}

void WriteInstances(protocol::ReplyWriter& reply, const std::vector<Fields>& instances) {
  reply.Array(static_cast<int64_t>(instances.size()));
  for (const Fields& fields : instances) WriteFields(reply, fields);
}

void Masters(Context& ctx) {
  std::vector<Fields> instances;
  if (ctx.view.primary() != nullptr) instances.push_back(PrimaryFields(ctx.view, ctx.client));
  WriteInstances(ctx.session.reply, instances);
}

// Clients that ignore the flags would keep going to a replaced primary, so this reply and the next make them try
// another Sentinel.
void Master(Context& ctx) {
  if (!KnowsPrimary(ctx))
    return ctx.session.reply.Error("NOQUORUM This node does not know the current primary. Ask another member");
  WriteFields(ctx.session.reply, PrimaryFields(ctx.view, ctx.client));
}

void GetMasterAddress(Context& ctx) {
  if (ctx.argv[2] != ctx.view.name) return ctx.session.reply.NullArray();
  // Predis and Redisson take a null reply for a wrong name, and go on after IDONTKNOW. redis-rb 4, which sends the
  // command in lower case, gives up after any error reply.
  if (!KnowsPrimary(ctx) && ctx.argv[0] == "sentinel") return SendToAnotherSentinel(ctx);
  if (!KnowsPrimary(ctx))
    return ctx.session.reply.Error("IDONTKNOW This node does not know the current primary. Ask another member");
  const GroupView::Member* primary = ctx.view.primary();
  ctx.session.reply.Array(2);
  ctx.session.reply.Bulk(primary->HostFor(ctx.client));
  ctx.session.reply.BulkInteger(primary->PortFor(ctx.client));
}

void Replicas(Context& ctx) {
  std::vector<Fields> instances;
  for (const GroupView::Member& member : ctx.view.members)
    if (ctx.view.IsReplica(member)) instances.push_back(ReplicaFields(ctx.view, member, ctx.client));
  WriteInstances(ctx.session.reply, instances);
}

void Sentinels(Context& ctx) {
  std::vector<Fields> instances;
  for (const GroupView::Member& member : ctx.view.members)
    if (ctx.view.IsOtherSentinel(member)) instances.push_back(SentinelFields(ctx.view, member, ctx.client));
  WriteInstances(ctx.session.reply, instances);
}

void CheckQuorum(Context& ctx) {
  const int usable = ctx.view.reachable_voters;
  if (ctx.view.has_majority)
    return ctx.session.reply.SimpleString(
        fmt::format("OK {} usable Sentinels. Quorum and failover authorization can be reached", usable));
  ctx.session.reply.Error(fmt::format(
      "NOQUORUM {} usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. Not "
      "enough available Sentinels to reach the majority and authorize a failover",
      usable));
}

void Failover(Context& ctx) {
  const std::string error = ctx.start_failover();
  error.empty() ? ctx.session.reply.Ok() : ctx.session.reply.Error(error);
}

void MyId(Context& ctx) {
  ctx.session.reply.Bulk(std::ranges::find(ctx.view.members, true, &GroupView::Member::self)->id);
}

// Sentinel forgets the instances that it has discovered. A group's members are configured, so nothing can be stale.
void Reset(Context& ctx) { ctx.session.reply.Integer(protocol::GlobMatch(ctx.argv[2], ctx.view.name) ? 1 : 0); }

// A node saves its state before it acts on it.
void FlushConfig(Context& ctx) { ctx.session.reply.Ok(); }

void PendingScripts(Context& ctx) { ctx.session.reply.Array(0); }

void RefuseMonitoring(Context& ctx) {
  ctx.session.reply.Error(
      "ERR This port reports only on the node's own failover group. Configure the group with CONFIG SET on the data "
      "port");
}

// The nearest equivalents of Sentinel's own settings. The nodes' login stays secret, because this port is often open.
void Config(Context& ctx) {
  if (EqualsIgnoreCase(ctx.argv[2], "set")) return RefuseMonitoring(ctx);
  if (!EqualsIgnoreCase(ctx.argv[2], "get"))
    return ctx.session.reply.Error(
        "ERR Only SENTINEL CONFIG GET <param> [<param> <param> ...] / SET <param> <value> [<param> <value> ...] are "
        "supported.");
  const char* uses_names = ctx.config.cluster_announce_hostname.empty() ? "no" : "yes";
  Fields settings = {{"resolve-hostnames", uses_names},
                     {"announce-hostnames", uses_names},
                     {"announce-ip", ctx.config.cluster_announce_client_ipv4},
                     {"announce-port", "0"},
                     {"sentinel-user", ""},
                     {"sentinel-pass", ""},
                     {"loglevel", OptionNamed(ctx, "loglevel")}};
  std::erase_if(settings, [&](const auto& setting) {
    return std::ranges::none_of(ctx.argv.subspan(3), [&](std::string_view glob) {
      return protocol::GlobMatch(glob, setting.first, protocol::GlobCase::kInsensitive);
    });
  });
  WriteFields(ctx.session.reply, settings);
}

// ---- the table

constexpr Command kCommands[] = {
    {"auth", "", -2, Auth, kBeforeLogin},
    {"hello", "", -1, Hello, kBeforeLogin},
    {"quit", "", -1, Quit, kBeforeLogin | kWhileListening},
    {"ping", "", -1, Ping, kWhileListening},
    {"info", "", -1, Info},
    {"role", "", 1, Role},
    {"subscribe", "", -2, Subscribe<PubSub::Kind::kChannel>, kWhileListening},
    {"psubscribe", "", -2, Subscribe<PubSub::Kind::kPattern>, kWhileListening},
    {"unsubscribe", "", -1, Unsubscribe<PubSub::Kind::kChannel>, kWhileListening},
    {"punsubscribe", "", -1, Unsubscribe<PubSub::Kind::kPattern>, kWhileListening},
    {"publish", "", 3, Publish},
    {"client", "id", 2, ClientId, 0, "Return the ID of the connection."},
    {"client", "getname", 2, ClientGetName, 0, "Return the name of the connection."},
    {"client", "setname", 3, ClientSetName, 0, "Name the connection."},
    {"client", "setinfo", 4, ClientSetInfo, 0, "Set the name or version of the client library."},
    {"client", "info", 2, ClientInfo, 0, "Describe the connection."},
    {"client", "list", -2, ClientList, 0, "Describe the connections of this port."},
    {"client", "help", 2, Help, 0, "Print this help."},
    {"acl", "whoami", 2, WhoAmI, 0, "Return the user of the connection."},
    {"acl", "help", 2, Help, 0, "Print this help."},
    {"command", "", -1, CommandInfo},
    {"command", "info", -2, CommandInfo, 0, "Describe the named commands, or all."},
    {"command", "docs", -2, CommandDocs, 0, "Return the documentation of the named commands, or of all."},
    {"command", "count", 2, CommandCount, 0, "Return the number of commands."},
    {"command", "list", 2, CommandList, 0, "Return the names of all commands."},
    {"command", "help", 2, Help, 0, "Print this help."},
    {"sentinel", "masters", 2, Masters, 0, "List the group's primary and its state."},
    {"sentinel", "primaries", 2, Masters},
    {"sentinel", "master", 3, Master, kNamesGroup, "Show the primary and its state."},
    {"sentinel", "primary", 3, Master, kNamesGroup},
    {"sentinel", "get-master-addr-by-name", 3, GetMasterAddress, 0,
     "Return the host and port of the named group's primary."},
    {"sentinel", "get-primary-addr-by-name", 3, GetMasterAddress},
    {"sentinel", "replicas", 3, Replicas, kNamesGroup, "List the replicas and their state."},
    {"sentinel", "slaves", 3, Replicas, kNamesGroup},
    {"sentinel", "sentinels", 3, Sentinels, kNamesGroup, "List the other members that have a sentinel-port."},
    {"sentinel", "ckquorum", 3, CheckQuorum, kNamesGroup, "Check that enough members are reachable for a failover."},
    {"sentinel", "failover", 3, Failover, kNamesGroup, "Hand the primary's role over to a replica."},
    {"sentinel", "myid", 2, MyId, 0, "Return the ID of this member."},
    {"sentinel", "reset", 3, Reset},
    {"sentinel", "flushconfig", 2, FlushConfig},
    {"sentinel", "pending-scripts", 2, PendingScripts},
    {"sentinel", "monitor", -2, RefuseMonitoring},
    {"sentinel", "remove", -2, RefuseMonitoring},
    {"sentinel", "set", -2, RefuseMonitoring},
    {"sentinel", "config", -4, Config, 0, "With GET, return the settings that match the patterns."},
    {"sentinel", "help", 2, Help, 0, "Print this help."},
};

}  // namespace

std::span<const Command> Commands() { return kCommands; }

void Execute(Context& ctx) {
  protocol::ReplyWriter& reply = ctx.session.reply;
  const auto& argv = ctx.argv;
  // A web page can make a browser send a request whose body holds commands.
  if (EqualsIgnoreCase(argv[0], "post") || EqualsIgnoreCase(argv[0], "host:"))
    return ctx.session.link->CloseNow("HTTP");
  const auto has_name = [&](const Command& command) { return EqualsIgnoreCase(command.name, argv[0]); };
  const Command* const first = std::ranges::find_if(kCommands, has_name);
  if (first == std::end(kCommands)) return reply.Error(UnknownCommandText(argv));
  const auto refuse_arity = [&](std::string_view name) {
    reply.Error(fmt::format("ERR wrong number of arguments for '{}' command", name));
  };
  const Command* command = first;
  std::string name(first->name);
  const bool has_subcommands = first + 1 != std::end(kCommands) && first[1].name == first->name;
  if (has_subcommands && (argv.size() > 1 || !first->subcommand.empty())) {
    if (argv.size() < 2) return refuse_arity(name);
    command = std::ranges::find_if(
        kCommands, [&](const Command& one) { return has_name(one) && EqualsIgnoreCase(one.subcommand, argv[1]); });
    if (command == std::end(kCommands) || command->subcommand.empty())
      return reply.Error(
          fmt::format("ERR unknown subcommand '{}'. Try {} HELP.", argv[1].substr(0, 128), protocol::UpperAscii(name)));
    name += fmt::format("|{}", command->subcommand);
  }
  const int argc = static_cast<int>(argv.size());
  if (command->arity > 0 ? argc != command->arity : argc < -command->arity) return refuse_arity(name);
  if (!IsLoggedIn(ctx) && (command->traits & kBeforeLogin) == 0) return reply.Error("NOAUTH Authentication required.");
  if (OnlyListens(ctx.session) && (command->traits & kWhileListening) == 0)
    return reply.Error(
        fmt::format("ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
                    "in this context",
                    name));
  if ((command->traits & kNamesGroup) != 0 && argv[2] != ctx.view.name)
    return reply.Error("ERR No such master with that name");
  ctx.last_command = std::move(name);
  command->handler(ctx);
}

}  // namespace tessera::sentinel
