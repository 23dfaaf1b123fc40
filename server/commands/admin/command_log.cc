// SLOWLOG, and COMMANDLOG of Valkey: commands that took long, or that asked or answered much.
#include <algorithm>

#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/records/slowlog.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using Kind = SlowLog::Kind;

constexpr std::string_view kWrongCount = "ERR count should be greater than or equal to -1";

void ReplyEntries(CommandContext& ctx, Kind kind, int64_t count) {
  const auto& entries = ctx.services.slowlog.entries(kind);
  const size_t shown = count < 0 ? entries.size() : std::min(entries.size(), static_cast<size_t>(count));
  ctx.reply.Array(static_cast<int64_t>(shown));
  for (size_t i = 0; i < shown; ++i) {
    const SlowLog::Entry& entry = entries[i];
    ctx.reply.Array(ctx.session.is_forwarded() ? 7 : 6);
    ctx.reply.Integer(entry.id);
    ctx.reply.Integer(entry.unix_s);
    ctx.reply.Integer(entry.amount);
    ReplyStrings(ctx.reply, entry.argv);
    ctx.reply.Bulk(entry.peer);
    ctx.reply.Bulk(entry.client_name);
    if (ctx.session.is_forwarded()) ctx.reply.Integer(entry.added_unix_us);
  }
}

void SlowlogGet(CommandContext& ctx) {
  int64_t count = 10;
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  if (ctx.argv.size() == 3) {
    const auto wanted = protocol::ParseInt64(ctx.argv[2]);
    if (!wanted || *wanted < -1) return ctx.reply.Error(kWrongCount);
    count = *wanted;
  }
  ReplyEntries(ctx, Kind::kSlow, count);
}

void SlowlogLen(CommandContext& ctx) { ctx.reply.Integer(static_cast<int64_t>(ctx.services.slowlog.entries().size())); }

void SlowlogReset(CommandContext& ctx) {
  ctx.services.slowlog.Clear(Kind::kSlow);
  ctx.reply.Ok();
}

// The last argument. Replies when it is none.
std::optional<Kind> KindOrReply(CommandContext& ctx) {
  const std::string_view word = ctx.argv.back();
  if (EqualsIgnoreCase(word, "slow")) return Kind::kSlow;
  if (EqualsIgnoreCase(word, "large-request")) return Kind::kLargeRequest;
  if (EqualsIgnoreCase(word, "large-reply")) return Kind::kLargeReply;
  ctx.reply.Error("ERR type should be one of the following: slow, large-request, large-reply");
  return std::nullopt;
}

void CommandlogGet(CommandContext& ctx) {
  const auto count = protocol::ParseInt64(ctx.argv[2]);
  if (!count || *count < -1) return ctx.reply.Error(kWrongCount);
  if (const auto kind = KindOrReply(ctx)) ReplyEntries(ctx, *kind, *count);
}

void CommandlogLen(CommandContext& ctx) {
  if (const auto kind = KindOrReply(ctx))
    ctx.reply.Integer(static_cast<int64_t>(ctx.services.slowlog.entries(*kind).size()));
}

void CommandlogReset(CommandContext& ctx) {
  const auto kind = KindOrReply(ctx);
  if (!kind) return;
  ctx.services.slowlog.Clear(*kind);
  ctx.reply.Ok();
}

// ---- command definitions

constexpr ArgSpec kSlowlogGetArgs[] = {{.name = "count", .type = ArgType::kInteger, .flags = kOptional}};
constexpr std::string_view kSlowlogGetTips[] = {"request_policy:all_nodes", "nondeterministic_output"};
constexpr HistoryEntry kSlowlogGetHistory[] = {{"4.0.0", "Entries include the client's address and name."}};
constexpr std::string_view kSlowlogLenTips[] = {"request_policy:all_nodes", "response_policy:agg_sum",
                                                "nondeterministic_output"};
constexpr std::string_view kSlowlogResetTips[] = {"request_policy:all_nodes", "response_policy:all_succeeded"};
constexpr CommandRow kSlowlogSubcommands[] = {
    {.name = "get",
     .arity = -2,
     .flags = kAdmin | kLoading | kStale,
     .handler = SlowlogGet,
     .group = Group::kServer,
     .since = "2.2.12",
     .complexity = "O(N) in the number of entries shown.",
     .summary = "Shows the newest entries of the slow log.",
     .args = kSlowlogGetArgs,
     .tips = kSlowlogGetTips,
     .history = kSlowlogGetHistory,
     .across = {.forwarding = Forwarding::kCommandLog}},
    HelpSubcommand(Group::kServer, "6.2.0"),
    {.name = "len",
     .arity = 2,
     .flags = kAdmin | kLoading | kStale,
     .handler = SlowlogLen,
     .group = Group::kServer,
     .since = "2.2.12",
     .complexity = "O(1)",
     .summary = "Counts the entries of the slow log.",
     .tips = kSlowlogLenTips,
     .across = {.forwarding = Forwarding::kCommandLog, .merging = Merging::kSum}},
    {.name = "reset",
     .arity = 2,
     .flags = kAdmin | kLoading | kStale,
     .handler = SlowlogReset,
     .group = Group::kServer,
     .since = "2.2.12",
     .complexity = "O(N) in the number of entries.",
     .summary = "Empties the slow log.",
     .tips = kSlowlogResetTips,
     .across = {.forwarding = Forwarding::kAllShards, .merging = Merging::kAllSucceed}},
};
constexpr ArgSpec kKinds[] = {{.name = "slow", .type = ArgType::kPureToken, .token = "SLOW"},
                              {.name = "large-request", .type = ArgType::kPureToken, .token = "LARGE-REQUEST"},
                              {.name = "large-reply", .type = ArgType::kPureToken, .token = "LARGE-REPLY"}};
constexpr ArgSpec kKindArg[] = {{.name = "type", .type = ArgType::kOneOf, .children = kKinds}};
constexpr ArgSpec kCommandlogGetArgs[] = {{.name = "count", .type = ArgType::kInteger}, kKindArg[0]};

constexpr CommandRow CommandlogSubcommand(std::string_view name, int arity, CommandHandler handler,
                                          std::string_view complexity, std::string_view summary,
                                          std::span<const ArgSpec> args, std::span<const std::string_view> tips) {
  return {.name = name,
          .arity = arity,
          .flags = kAdmin | kLoading | kStale,
          .handler = handler,
          .group = Group::kServer,
          .since = "8.1.0",
          .complexity = complexity,
          .summary = summary,
          .args = args,
          .tips = tips};
}

constexpr CommandRow kCommandlogSubcommands[] = {
    With({.forwarding = Forwarding::kCommandLog},
         CommandlogSubcommand("get", 4, CommandlogGet, "O(N) in the number of entries shown.",
                              "Shows the newest slow commands, large requests or large replies.", kCommandlogGetArgs,
                              kSlowlogGetTips)),
    HelpSubcommand(Group::kServer, "8.1.0"),
    With({.forwarding = Forwarding::kCommandLog, .merging = Merging::kSum},
         CommandlogSubcommand("len", 3, CommandlogLen, "O(1)", "Counts the entries of one of the logs.", kKindArg,
                              kSlowlogLenTips)),
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kAllSucceed},
         CommandlogSubcommand("reset", 3, CommandlogReset, "O(N) in the number of entries.", "Empties one of the logs.",
                              kKindArg, kSlowlogResetTips)),
};

constexpr CommandRow kCommandLogTable[] = {
    {.name = "commandlog",
     .arity = -2,
     .group = Group::kServer,
     .since = "8.1.0",
     .complexity = "Depends on subcommand.",
     .summary = "Commands for the logs of slow commands, large requests and large replies.",
     .subcommands = kCommandlogSubcommands},
    ContainerCommand("slowlog", Group::kServer, "2.2.12", "Commands for the log of slow commands.",
                     kSlowlogSubcommands),
};

}  // namespace

std::span<const CommandRow> CommandLogCommands() { return kCommandLogTable; }

}  // namespace tessera
