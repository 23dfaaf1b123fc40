#include "server/proxy/cross_slot/accounting.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/config/config.h"
#include "server/execution/dispatcher.h"
#include "server/proxy/proxy.h"
#include "server/records/slowlog.h"
#include "server/records/stats.h"

namespace tessera::proxy::cross_slot {

void CountCommands(Services& services, const Plan& plan, size_t shards) {
  Stats& stats = services.stats;
  ++stats.cross_slot_commands;
  stats.cross_shard_commands += shards > 1;
  for (const Command& command : plan.commands) {
    if (!command.pieces.empty() || command.reply.empty()) continue;
    ++stats.Of(*command.row).calls;
    if (!protocol::IsRawError(command.reply)) continue;
    ++stats.Of(*command.row).failed_calls;
    const std::string_view error = protocol::RawText(command.reply);
    services.dispatcher.CountError(error.substr(0, error.find(' ')), command.is_script());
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
