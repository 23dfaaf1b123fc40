// Listening: SUBSCRIBE and its kin, PUBLISH, SPUBLISH, PUBSUB; MONITOR.
#include "server/clients/pubsub.h"

#include <fmt/format.h>

#include "cluster/bus/message.h"
#include "protocol/glob.h"
#include "server/clients/monitors.h"
#include "server/cluster/cluster_shell.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/execution/context.h"
#include "server/execution/execution_unit.h"
#include "server/records/key_usage.h"

namespace tessera {
namespace {

using Kind = PubSub::Kind;

// What a reply counts: shard channels for themselves, channels and patterns together.
size_t CountShown(const Session& session, Kind kind) {
  return kind == Kind::kShardChannel ? session.subscribed.shard_channels
                                     : session.subscribed.channels + session.subscribed.patterns;
}

// One answer per channel. It is a message rather than a reply: a client that has turned replies off gets it too.
void Answer(CommandContext& ctx, std::string_view word, std::optional<std::string_view> name, Kind kind) {
  protocol::OutputBuffer aside;
  protocol::ReplyWriter aside_writer(&aside, ctx.reply.version());
  const bool muted = ctx.session.muted();
  protocol::ReplyWriter& to = muted ? aside_writer : ctx.reply;
  to.Push(3);
  to.Bulk(word);
  if (name) {
    to.Bulk(*name);
  } else {
    to.Null();
  }
  to.Integer(static_cast<int64_t>(CountShown(ctx.session, kind)));
  if (!muted) return;
  iovec parts[8];
  const int count = aside.Peek(parts, 8);
  for (int i = 0; i < count; ++i) ctx.session.Push({static_cast<const char*>(parts[i].iov_base), parts[i].iov_len});
}

void SubscribeTo(CommandContext& ctx, Kind kind, std::string_view word) {
  for (std::string_view name : ctx.argv.subspan(1)) {
    ctx.services.pubsub.Subscribe(ctx.session, kind, name);
    Answer(ctx, word, name, kind);
  }
}

void UnsubscribeFrom(CommandContext& ctx, Kind kind, std::string_view word) {
  PubSub& pubsub = ctx.services.pubsub;
  if (ctx.argv.size() > 1) {
    for (std::string_view name : ctx.argv.subspan(1)) {
      pubsub.Unsubscribe(ctx.session, kind, name);
      Answer(ctx, word, name, kind);
    }
    return;
  }
  const std::vector<std::string> names = pubsub.NamesOf(ctx.session, kind);
  for (const std::string& name : names) {
    pubsub.Unsubscribe(ctx.session, kind, name);
    Answer(ctx, word, name, kind);
  }
  if (names.empty()) Answer(ctx, word, std::nullopt, kind);
}

void Subscribe(CommandContext& ctx) { SubscribeTo(ctx, Kind::kChannel, "subscribe"); }
void Unsubscribe(CommandContext& ctx) { UnsubscribeFrom(ctx, Kind::kChannel, "unsubscribe"); }
void PSubscribe(CommandContext& ctx) { SubscribeTo(ctx, Kind::kPattern, "psubscribe"); }
void PUnsubscribe(CommandContext& ctx) { UnsubscribeFrom(ctx, Kind::kPattern, "punsubscribe"); }
void SSubscribe(CommandContext& ctx) {
  if (ctx.services.unit.nested()) return ctx.reply.Error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
  SubscribeTo(ctx, Kind::kShardChannel, "ssubscribe");
}
void SUnsubscribe(CommandContext& ctx) { UnsubscribeFrom(ctx, Kind::kShardChannel, "sunsubscribe"); }

// Null unless the client counts the subscribers of the other nodes too. A script counts as its client does.
const PubSub::Relay* OtherNodes(const CommandContext& ctx) {
  const Session* client = ctx.services.unit.client();
  return client != nullptr && client->sees_one_server() ? ctx.services.pubsub.relay() : nullptr;
}

void ForEachName(const CommandContext& ctx, Kind kind, const std::function<void(std::string_view name)>& visit) {
  const PubSub& pubsub = ctx.services.pubsub;
  pubsub.ForEach(kind, visit);
  std::set<std::string_view> seen;
  if (const PubSub::Relay* others = OtherNodes(ctx))
    others->ForEachName(kind, [&](std::string_view name) {
      if (pubsub.ListenerCount(kind, name) == 0 && seen.insert(name).second) visit(name);
    });
}

// In a cluster the bus carries messages, otherwise the replication stream does.
// Returns the number of receivers on this node.
size_t SendMessage(Services& services, Kind kind, std::string_view channel, std::string_view message,
                   bool to_other_nodes) {
  const bool sharded = kind == Kind::kShardChannel;
  PubSub& pubsub = services.pubsub;
  const size_t heard = sharded ? pubsub.PublishShard(channel, message) : pubsub.Publish(channel, message);
  if (sharded && !services.key_usage.slots.empty())
    services.key_usage.CountShardMessage(services.keyspace.SlotOf(channel), channel, message, heard);
  if (!to_other_nodes) return heard;
  services.cluster->BroadcastPublish(sharded, channel, message);
  if (PubSub::Relay* relay = pubsub.relay()) sharded ? relay->Send(kind, channel, message) : relay->OnBroadcast(channel);
  return heard;
}

void PublishTo(CommandContext& ctx, Kind kind) {
  const std::string_view channel = ctx.argv[1], message = ctx.argv[2];
  if (ctx.services.in_cluster() && channel.size() + message.size() > cluster::kPublishBytesMax)
    return ctx.reply.Error("ERR channel and message are too long for the cluster bus, whose limit is 1 GB");
  PubSub& pubsub = ctx.services.pubsub;
  const PubSub::Relay* others = OtherNodes(ctx);
  const size_t heard_elsewhere = others != nullptr ? others->CountReceivers(kind, channel) : 0;
  if (ctx.trial != nullptr) {
    ctx.PropagateAlways();
    return ctx.reply.Integer(static_cast<int64_t>(pubsub.CountReceivers(kind, channel) + heard_elsewhere));
  }
  const bool to_other_nodes = ctx.services.cluster != nullptr && ctx.session.kind == SessionKind::kNormal;
  size_t heard = 0;
  if (PubSub::Deferred* deferred = pubsub.deferred()) {
    heard = pubsub.CountReceivers(kind, channel);
    deferred->push_back([=, &services = ctx.services, name = std::string(channel), text = std::string(message)] {
      SendMessage(services, kind, name, text, to_other_nodes);
    });
  } else {
    heard = SendMessage(ctx.services, kind, channel, message, to_other_nodes);
  }
  if (ctx.services.cluster == nullptr) ctx.PropagateToReplicas();
  ctx.reply.Integer(static_cast<int64_t>(heard + heard_elsewhere));
}

void Publish(CommandContext& ctx) { PublishTo(ctx, Kind::kChannel); }
void SPublish(CommandContext& ctx) { PublishTo(ctx, Kind::kShardChannel); }

void ReplyNames(CommandContext& ctx, Kind kind) {
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  const auto start = ctx.reply.Defer();
  int64_t count = 0;
  ForEachName(ctx, kind, [&](std::string_view name) {
    if (ctx.argv.size() == 3 && !protocol::GlobMatch(ctx.argv[2], name)) return;
    ctx.reply.Bulk(name);
    ++count;
  });
  ctx.reply.EndArray(start, count);
}

void ReplyCounts(CommandContext& ctx, Kind kind) {
  const PubSub::Relay* others = OtherNodes(ctx);
  ctx.reply.Array(static_cast<int64_t>(2 * (ctx.argv.size() - 2)));
  for (std::string_view name : ctx.argv.subspan(2)) {
    ctx.reply.Bulk(name);
    const size_t elsewhere = others != nullptr ? others->CountSubscribers(kind, name) : 0;
    ctx.reply.Integer(static_cast<int64_t>(ctx.services.pubsub.ListenerCount(kind, name) + elsewhere));
  }
}

void PubsubChannels(CommandContext& ctx) { ReplyNames(ctx, Kind::kChannel); }
void PubsubShardChannels(CommandContext& ctx) { ReplyNames(ctx, Kind::kShardChannel); }
void PubsubNumsub(CommandContext& ctx) { ReplyCounts(ctx, Kind::kChannel); }
void PubsubShardNumsub(CommandContext& ctx) { ReplyCounts(ctx, Kind::kShardChannel); }
void PubsubNumpat(CommandContext& ctx) {
  if (OtherNodes(ctx) == nullptr)
    return ctx.reply.Integer(static_cast<int64_t>(ctx.services.pubsub.size(Kind::kPattern)));
  int64_t count = 0;
  ForEachName(ctx, Kind::kPattern, [&count](std::string_view) { ++count; });
  ctx.reply.Integer(count);
}

// A client that monitors already is not answered, as in Redis.
void Monitor(CommandContext& ctx) {
  if (ctx.services.unit.nested()) return ctx.reply.Error("ERR MONITOR isn't allowed for DENY BLOCKING client");
  if (ctx.session.kind != SessionKind::kNormal || ctx.session.monitoring) return;
  ctx.services.monitors.Add(ctx.session);
  ctx.reply.Ok();
}

constexpr uint64_t kListening = kPubsub | kNoScript | kLoading | kStale | kWhileSubscribed;
constexpr uint64_t kPublishing = kPubsub | kLoading | kStale | kFast | kMayReplicate;
constexpr uint64_t kInquiring = kPubsub | kLoading | kStale;

constexpr KeySpec kShardChannelKey[] = {{.flags = kKeyNotKey, .index = 1}};
constexpr KeySpec kShardChannelKeys[] = {{.flags = kKeyNotKey, .index = 1, .last_key = -1}};
constexpr ArgSpec kChannelArgs[] = {{.name = "channel", .flags = kMultiple}};
constexpr ArgSpec kOptionalChannelArgs[] = {{.name = "channel", .flags = kOptional | kMultiple}};
constexpr ArgSpec kPatternArgs[] = {{.name = "pattern", .type = ArgType::kPattern, .flags = kMultiple}};
constexpr ArgSpec kOptionalPatternArgs[] = {
    {.name = "pattern", .type = ArgType::kPattern, .flags = kOptional | kMultiple}};
constexpr ArgSpec kOnePatternArgs[] = {{.name = "pattern", .type = ArgType::kPattern, .flags = kOptional}};
constexpr ArgSpec kShardChannelArgs[] = {{.name = "shardchannel", .flags = kMultiple}};
constexpr ArgSpec kOptionalShardChannelArgs[] = {{.name = "shardchannel", .flags = kOptional | kMultiple}};
constexpr ArgSpec kPublishArgs[] = {{.name = "channel"}, {.name = "message"}};
constexpr ArgSpec kSPublishArgs[] = {{.name = "shardchannel"}, {.name = "message"}};

constexpr CommandRow PubsubSubcommand(std::string_view name, int arity, CommandHandler handler, std::string_view since,
                                      std::string_view complexity, std::string_view summary,
                                      std::span<const ArgSpec> args = {}) {
  return {.name = name,
          .arity = arity,
          .flags = kInquiring,
          .handler = handler,
          .group = Group::kPubsub,
          .since = since,
          .complexity = complexity,
          .summary = summary,
          .args = args};
}

constexpr CommandRow kPubsubSubcommands[] = {
    PubsubSubcommand("channels", -2, PubsubChannels, "2.8.0", "O(N) in the number of channels.",
                     "Lists the channels that have subscribers.", kOnePatternArgs),
    HelpSubcommand(Group::kPubsub, "6.2.0"),
    PubsubSubcommand("numpat", 2, PubsubNumpat, "2.8.0", "O(1)", "Counts the patterns that have subscribers."),
    PubsubSubcommand("numsub", -2, PubsubNumsub, "2.8.0", "O(N) in the number of channels requested.",
                     "Counts the subscribers of channels.", kOptionalChannelArgs),
    PubsubSubcommand("shardchannels", -2, PubsubShardChannels, "7.0.0", "O(N) in the number of shard channels.",
                     "Lists the shard channels that have subscribers.", kOnePatternArgs),
    PubsubSubcommand("shardnumsub", -2, PubsubShardNumsub, "7.0.0", "O(N) in the number of shard channels requested.",
                     "Counts the subscribers of shard channels.", kOptionalShardChannelArgs),
};

constexpr CommandRow SubscriptionCommand(std::string_view name, int arity, CommandHandler handler,
                                         std::string_view complexity, std::string_view summary,
                                         std::span<const ArgSpec> args, NamedChannels channels = NamedChannels::kNone) {
  return {.name = name,
          .arity = arity,
          .flags = kListening,
          .handler = handler,
          .group = Group::kPubsub,
          .since = "2.0.0",
          .complexity = complexity,
          .summary = summary,
          .args = args,
          .channels = channels,
          .across = {.forwarding = Forwarding::kEntryNode}};
}

constexpr CommandRow kPubsubTable[] = {
    {.name = "monitor",
     .arity = 1,
     .flags = kAdmin | kNoScript | kLoading | kStale,
     .handler = Monitor,
     .group = Group::kServer,
     .since = "1.0.0",
     .summary = "Shows every command that is executed, as it happens.",
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "publish",
     .arity = 3,
     .flags = kPublishing,
     .handler = Publish,
     .group = Group::kPubsub,
     .since = "2.0.0",
     .complexity = "O(N+M) for N subscribers of the channel and M patterns in use.",
     .summary = "Sends a message to the subscribers of a channel.",
     .args = kPublishArgs,
     .channels = NamedChannels::kFirst,
     .across = {.forwarding = Forwarding::kAnyNode}},
    SubscriptionCommand("subscribe", -2, Subscribe, "O(N) in the number of channels.", "Subscribes to channels.",
                        kChannelArgs, NamedChannels::kAll),
    SubscriptionCommand("unsubscribe", -1, Unsubscribe, "O(N) in the number of channels.",
                        "Unsubscribes from the given channels, or from all.", kOptionalChannelArgs),
    SubscriptionCommand("psubscribe", -2, PSubscribe, "O(N) in the number of patterns.",
                        "Subscribes to all channels that match patterns.", kPatternArgs, NamedChannels::kPatterns),
    SubscriptionCommand("punsubscribe", -1, PUnsubscribe, "O(N) in the number of patterns.",
                        "Unsubscribes from the given patterns, or from all.", kOptionalPatternArgs),
    {.name = "spublish",
     .arity = 3,
     .flags = kPublishing,
     .handler = SPublish,
     .keys = kShardChannelKey,
     .group = Group::kPubsub,
     .since = "7.0.0",
     .complexity = "O(N) in the number of subscribers.",
     .summary = "Sends a message to the subscribers of a shard channel.",
     .args = kSPublishArgs,
     .channels = NamedChannels::kFirst},
    {.name = "ssubscribe",
     .arity = -2,
     .flags = kListening,
     .handler = SSubscribe,
     .keys = kShardChannelKeys,
     .group = Group::kPubsub,
     .since = "7.0.0",
     .complexity = "O(N) in the number of shard channels.",
     .summary = "Subscribes to shard channels.",
     .args = kShardChannelArgs,
     .channels = NamedChannels::kAll,
     .across = {.forwarding = Forwarding::kEntryNode}},
    {.name = "sunsubscribe",
     .arity = -1,
     .flags = kListening,
     .handler = SUnsubscribe,
     .keys = kShardChannelKeys,
     .group = Group::kPubsub,
     .since = "7.0.0",
     .complexity = "O(N) in the number of shard channels.",
     .summary = "Unsubscribes from the given shard channels, or from all.",
     .args = kOptionalShardChannelArgs,
     .across = {.forwarding = Forwarding::kEntryNode}},
    With({.forwarding = Forwarding::kAnyNode},
         ContainerCommand("pubsub", Group::kPubsub, "2.8.0", "Commands that inspect channels and their subscribers.",
                          kPubsubSubcommands)),
};

}  // namespace

std::span<const CommandRow> PubsubCommands() { return kPubsubTable; }

}  // namespace tessera
