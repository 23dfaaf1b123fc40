#include "server/commands/connection/client_list.h"

#include <algorithm>
#include <string>
#include <vector>

#include "server/clients/client_filter.h"
#include "server/clients/client_info.h"
#include "server/clients/clients.h"
#include "server/cluster/databases.h"
#include "server/config/config.h"
#include "server/records/activity_log.h"

namespace tessera {
namespace {

std::string ReadFilter(const CommandContext& ctx, Argv words, ClientFilter& filter) {
  return ReadClientFilter(words, DatabaseCountFor(ctx.services, ctx.session), ctx.services.users, filter);
}

// For argv-mem: the client that asks is the only one with a command under way.
void NoteArguments(CommandContext& ctx) {
  ctx.session.argv_bytes = 0;
  for (std::string_view word : ctx.argv) ctx.session.argv_bytes += word.size();
}

// Redis 7.2 knows ID alone, and takes every word behind it for an id.
bool AreIds(Argv words) {
  return std::ranges::all_of(words, [](std::string_view word) { return protocol::ParseInt64(word).has_value(); });
}

// A client of proxy-port sees the clients of that port on all nodes, and each node reports its own.
bool IsVisible(const CommandContext& ctx, const Session& other) {
  return ctx.session.is_forwarded() ? other.via_proxy_port : !other.is_forwarded();
}

bool IsCaller(const CommandContext& ctx, const Session& other) {
  return &other == &ctx.session || other.id == ctx.session.forwarded_for;
}

bool IsSelected(const CommandContext& ctx, const ClientFilter& filter, const Session& other) {
  return IsVisible(ctx, other) && filter.Matches(other, ctx.now.mono_us) && !(filter.skip_me && IsCaller(ctx, other));
}

}  // namespace

void ClientInfo(CommandContext& ctx) {
  NoteArguments(ctx);
  ctx.reply.Verbatim("txt", DescribeClient(ctx.session, ctx.services.commands, ctx.now.mono_us) + "\n");
  ctx.session.argv_bytes = 0;
}

void ClientList(CommandContext& ctx) {
  std::vector<const Session*> shown;
  const Argv words = ctx.argv.subspan(2);
  if (words.size() >= 2 && protocol::EqualsIgnoreCase(words[0], "ID") && AreIds(words.subspan(1))) {
    for (std::string_view id : words.subspan(1))
      if (const Session* session = ctx.services.clients.Find(static_cast<uint64_t>(*protocol::ParseInt64(id))))
        if (IsVisible(ctx, *session)) shown.push_back(session);
  } else {
    ClientFilter filter;
    std::string error = ReadFilter(ctx, words, filter);
    if (!error.empty() && words.size() >= 2 && protocol::EqualsIgnoreCase(words[0], "ID"))
      error = "ERR Invalid client ID";
    if (!error.empty()) return ctx.reply.Error(error);
    for (const auto& [id, session] : ctx.services.clients.all())
      if (IsSelected(ctx, filter, *session)) shown.push_back(session);
  }
  std::string text;
  NoteArguments(ctx);
  for (const Session* session : shown) {
    text += DescribeClient(*session, ctx.services.commands, ctx.now.mono_us);
    text += '\n';
  }
  ctx.session.argv_bytes = 0;
  ctx.reply.Verbatim("txt", text);
}

void ClientKill(CommandContext& ctx) {
  const bool old_form = ctx.argv.size() == 3;
  ClientFilter filter{.conditions = {}, .skip_me = !old_form};
  if (old_form) {
    filter.conditions.push_back({.trait = ClientFilter::Trait::kAddress, .text = std::string(ctx.argv[2])});
  } else if (const std::string error = ReadFilter(ctx, ctx.argv.subspan(2), filter); !error.empty()) {
    return ctx.reply.Error(error);
  }
  std::vector<Session*> victims;
  for (const auto& [id, session] : ctx.services.clients.all())
    if (IsSelected(ctx, filter, *session)) victims.push_back(session);
  for (Session* victim : victims) {
    if (victim->link == nullptr) continue;
    if (IsCaller(ctx, *victim)) {
      victim->link->CloseAfterReply();
    } else {
      victim->close_asap = true;
      ctx.services.activity.killed_clients.Add(ctx.now.mono_us / 1'000'000, 1);
      victim->link->CloseNow("killed by CLIENT KILL");
    }
  }
  if (!old_form) return ctx.reply.Integer(static_cast<int64_t>(victims.size()));
  if (victims.empty()) return ctx.reply.Error("ERR No such client");
  ctx.reply.Ok();
}

}  // namespace tessera
