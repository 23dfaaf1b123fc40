#include "server/proxy/cross_slot/accounting.h"
#include "server/cluster/transactions/detached_session.h"
#include "server/execution/command_accounting.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/config/config.h"
#include "server/execution/dispatcher.h"
#include "server/proxy/proxy.h"
#include "server/records/activity_log.h"
#include "server/records/slowlog.h"
#include "server/records/stats.h"

namespace tessera::proxy::cross_slot {
namespace {

// The beginning that the first keys have in common.
std::string_view SharedBeginningOfKeys(const Plan& plan) {
  constexpr int kKeysMax = 64;
  std::string_view shared;
  int keys = 0;
  for (const auto& [key, copy] : plan.copies) {
    if (key.name.empty()) continue;  // a placeholder for an optional key
    if (!plan.prefixes.TagOf(key.name).empty()) return {};
    if (keys == 0) shared = key.name;
    shared = {shared.begin(), std::ranges::mismatch(shared, key.name).in1};
    if (++keys == kKeysMax) break;
  }
  return keys > 1 ? shared : std::string_view();
}

}  // namespace

void CountCommands(Client& client, const Plan& plan, size_t shards, bool is_exec) {
  using Failure = CommandContext::Failure;
  Services& services = client.services();
  ++services.stats.cross_slot_commands;
  services.stats.cross_shard_commands += shards > 1;
  if (!plan.uses_copies) return;
  if (plan.has_script && shards > 1 && !plan.uses_all_slots)
    services.activity.script_prefix.Add(SharedBeginningOfKeys(plan), client.proxy().loop().now().mono_ms());
  // The owners track the keys for the client, so this node must not.
  transactions::DetachedSession detached(client.session());
  Session& session = detached.session;
  session.transaction.running = is_exec ? plan.commands.size() : 0;
  for (const Command& command : plan.commands) {
    if (!command.pieces.empty() || command.reply.empty() || command.row->queries_all_shards()) continue;
    session.db = command.db;
    Failure failure = Failure::kNone;
    if (protocol::IsRawError(command.reply)) {
      session.reply.Error(protocol::RawText(command.reply));
      failure = command.is_error_counted ? Failure::kCounted : Failure::kNew;
    }
    const CommandContext ctx{
        *command.row, command.argv, session, session.reply, services.keyspace, client.proxy().loop().now(), services};
    RecordCommand(ctx, session, {command.held_us, command.reply.size(), failure, Extent::kEnd});
  }
}

void LogIfSlow(Client& client, std::string_view name, const Plan& plan, size_t shards, int64_t began_us) {
  constexpr size_t kLoggedKeysMax = 8;
  Services& services = client.services();
  const config::Config& config = services.config;
  const Now& now = client.proxy().loop().now();
  const int64_t duration_us = began_us == 0 ? 0 : std::max(now.mono_us, services.dispatcher.last_us()) - began_us;
  if (config.slowlog_log_slower_than < 0 || duration_us < config.slowlog_log_slower_than) return;
  const std::string note = fmt::format("(slots: {}, shards: {})", plan.slots.size(), shards);
  Words words = {name, note};
  for (const Command& command : plan.commands)
    for (const RequestKey& key : command.keys(services.keyspace.database_count()))
      if (words.size() < 2 + kLoggedKeysMax) words.push_back(key.name);
  const Session& session = client.session();
  services.slowlog.Add(SlowLog::Kind::kSlow, words, now.unix_ms / 1000, duration_us, session.peer, session.name, {},
                       config.slowlog_max_len);
}

}  // namespace tessera::proxy::cross_slot
