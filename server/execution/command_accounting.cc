#include "server/execution/command_accounting.h"

#include "protocol/request_writer.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/dispatcher.h"
#include "server/execution/tracking.h"
#include "server/records/slowlog.h"
#include "server/rows/command_table.h"
#include "server/rows/request_keys.h"

namespace tessera {
namespace {

void CountHotKeys(const CommandContext& context, int64_t duration_us, size_t reply_bytes) {
  Services& services = context.services;
  const Argv argv = context.argv;
  const CommandCost cost = {
      .us = static_cast<uint64_t>(duration_us), .bytes_in = protocol::RequestBytes(argv), .bytes_out = reply_bytes};
  std::vector<std::string_view> keys;
  for (const RequestKey& key : RequestKeys(context.row, argv)) keys.push_back(key.name);
  const uint16_t slot = keys.empty() ? 0 : services.keyspace.Prepare(keys.front()).slot();
  services.key_usage.hot_keys.Add(keys, slot, cost, services.keyspace.RandomBelow(UINT32_MAX), context.now.unix_ms);
}

}  // namespace

void RejectCommand(Services& services, Session& session, const CommandRow* row, protocol::ReplyWriter& reply,
                   std::string_view error) {
  if (row != nullptr) AddToStatistics(services, session, *row, {.rejected = 1});
  reply.Error(error);
  services.dispatcher.CountError(reply.last_error_code());
}

[[gnu::noinline]] void RecordFailure(const CommandContext& context, bool is_new) {
  AddToStatistics(context.services, context.session, context.row, {.failed = 1});
  if (is_new)
    context.services.dispatcher.CountError(context.reply.last_error_code(), context.row.group == Group::kScripting);
}

// A script has the time of its commands, but the commands of a transaction have their own.
[[gnu::noinline]] void RecordStall(const CommandContext& context, const Session& client, int64_t duration_us) {
  if (duration_us < ActivityLog::kStallUs || &context.session != &client) return;
  ActivityLog& activity = context.services.activity;
  if (context.row.has(kTransactionControl)) return activity.AddEnclosingStall(duration_us, &context.row);
  activity.AddStall(duration_us, &context.row);
}

[[gnu::noinline]] void SampleCommand(const CommandContext& context, const Session& client,
                                     std::span<const std::string_view> argv, int64_t duration_us, bool is_due) {
  ActivityLog& activity = context.services.activity;
  const int64_t weight = is_due ? activity.sampler.TakeWeight() : 0;
  // As in RecordStall, each microsecond belongs to one command.
  if (&context.session != &client || context.row.has(kTransactionControl)) duration_us = 0;
  const bool is_slow = duration_us >= RequestSampler::kSlowUs;
  if (!is_due && !is_slow) return;

  const auto cut = [](std::string_view text) { return text.substr(0, RequestSampler::kTextBytesMax); };
  RequestSampler::Sample& sample = activity.sampler.Next();
  sample.mono_us = context.now.mono_us;
  sample.duration_us = duration_us;
  sample.weight = is_slow ? 1 : weight;
  sample.db = context.session.db;
  sample.user = cut(client.user->name());
  sample.client = client.peer;
  if (!client.name.empty()) sample.client.append(" ").append(cut(client.name));
  std::vector<KeyPosition>& keys = activity.sampled_keys;
  sample.has_key = FindKeys(context.row, argv, keys) && !keys.empty();
  if (sample.has_key)
    sample.key = cut(argv[static_cast<size_t>(keys[activity.sampler.RandomBelow(keys.size())].index)]);
  constexpr size_t kReusedKeysMax = 1024;
  if (keys.capacity() > kReusedKeysMax) keys = std::vector<KeyPosition>();
}

[[gnu::noinline]] void NotifyObservers(const CommandContext& context, Session& client, int64_t duration_us,
                                       size_t reply_bytes) {
  Services& services = context.services;
  Session& session = context.session;
  const CommandRow& row = context.row;
  // For a script, only the keys that its commands read are tracked.
  if (client.tracking != nullptr && row.has(kReadOnly) && row.find_flags == nullptr)
    services.tracking.OnRead(client, row, context.argv);
  if (!services.monitors.empty() && !row.has(kSkipMonitor | kAdmin) && !session.repeats_request &&
      !services.blocked_keys.IsTryingAgain(session))
    services.monitors.Show(session, context.argv, context.secrets);
  // A blocked command is charged when it completes, and a script is charged as a whole.
  if (session.blocked.kind == BlockKind::kKeys || &session != &client) return;
  const bool gets_replies = session.kind == SessionKind::kNormal;
  if (!services.key_usage.slots.empty())
    services.dispatcher.slot_meter().OnExecuted(session, row, context.argv, duration_us,
                                                gets_replies ? reply_bytes : 0);
  if (gets_replies && services.key_usage.hot_keys.on()) CountHotKeys(context, duration_us, reply_bytes);
}

[[gnu::noinline]] void LogIfSlow(const CommandContext& context, int64_t duration_us) {
  const Session& session = context.session;
  const config::Config& config = context.config;
  // A limit of 0 lists each command once. Any other lists each node on which it was slow.
  const bool is_listed_elsewhere = config.slowlog_log_slower_than == 0 && session.repeats_request;
  if (context.row.has(kSkipSlowlog) || session.is_blocked() || is_listed_elsewhere) return;
  context.services.slowlog.Add(SlowLog::Kind::kSlow, context.argv, context.now.unix_ms / 1000, duration_us,
                               session.peer, session.name, context.secrets, config.slowlog_max_len);
}

[[gnu::noinline]] void LogIfLarge(const CommandContext& context, size_t reply_bytes) {
  Services& services = context.services;
  const config::Config& config = services.config;
  const Argv argv = context.argv;
  const uint64_t request_bytes = protocol::RequestBytes(argv);
  const auto log_if_large = [&](SlowLog::Kind kind, uint64_t bytes, int64_t larger_than, int64_t max_len) {
    if (larger_than < 0 || bytes < static_cast<uint64_t>(larger_than) || context.row.has(kSkipSlowlog)) return;
    services.slowlog.Add(kind, argv, context.now.unix_ms / 1000, static_cast<int64_t>(bytes), context.session.peer,
                         context.session.name, context.secrets, max_len);
  };
  log_if_large(SlowLog::Kind::kLargeRequest, request_bytes, config.commandlog_request_larger_than,
               config.commandlog_large_request_max_len);
  log_if_large(SlowLog::Kind::kLargeReply, reply_bytes, config.commandlog_reply_larger_than,
               config.commandlog_large_reply_max_len);
}

}  // namespace tessera
