// Records a command in all reports: the statistics, the samples of the status page, LATENCY, the logs of slow and large
// commands, MONITOR, client tracking, hot keys and the usage of slots. Every way to execute a command ends here. The
// functions on the path of each request are inline. Loop thread.
#pragma once

#include <cstdint>
#include <optional>

#include "server/clients/client_limits.h"
#include "server/clients/monitors.h"
#include "server/clients/session.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/execution/execution_unit.h"
#include "server/records/activity_log.h"
#include "server/records/key_usage.h"
#include "server/records/latency_monitor.h"
#include "server/records/stats.h"

namespace tessera {

// The number of features that must see each command of `client` separately. NotifyObservers is called only
// if there are any, and a read run starts only if there are none. A new observer therefore cannot miss the commands of
// a run: it receives nothing at all until it is counted here.
[[gnu::always_inline]] inline int CountCommandObservers(const Services& services, const Session& client) {
  return int{client.tracking != nullptr} + int{!services.monitors.empty()} + int{services.key_usage.wanted()} +
         int{services.client_limits.on()};
}

struct Tally {
  uint64_t calls = 0, failed = 0, rejected = 0;
  int64_t usec = 0, interrupted_usec = 0;
  std::optional<int64_t> latency_us = {};  // of each call, if it was measured
};

// No other function updates a command's statistics.
[[gnu::always_inline]] inline void AddToStatistics(Services& services, const CommandRow& row, const Tally& tally) {
  Stats::PerCommand& command = services.stats.Of(row);
  services.stats.commands_processed += tally.calls;
  command.calls += tally.calls;
  command.failed_calls += tally.failed;
  command.rejected_calls += tally.rejected;
  command.usec += tally.usec;
  command.interrupted_usec += tally.interrupted_usec;
  if (tally.latency_us && services.config.latency_tracking) command.latency.Add(*tally.latency_us, tally.calls);
}
[[gnu::always_inline]] inline void AddToStatistics(Services& services, Session& session, const CommandRow& row,
                                                   const Tally& tally) {
  session.commands += tally.calls;
  AddToStatistics(services, row, tally);
}

// Replies with the error in place of the command, and counts both. `row` is null if the command is unknown.
void RejectCommand(Services& services, Session& session, const CommandRow* row, protocol::ReplyWriter& reply,
                   std::string_view error);

// For the status. It ignores the errors that no client sees: those inside scripts, and the refusals that proxy-port
// handles.
void RecordClientError(const Services& services, const Session& session, ClientErrors::Occurrence error);
// For the held replies that were replaced by errors.
void RecordUncommitted(const Services& services, const Session& session, size_t replies);

// For a client's command that was slow, or that RequestSampler::Count has found to be due.
void SampleCommand(const CommandContext& context, const Session& client, std::span<const std::string_view> argv,
                   int64_t duration_us, bool is_due);

// ---- the rare steps of RecordCommand
void RecordStall(const CommandContext& context, const Session& client, int64_t duration_us,
                 bool ran_on_main_thread = true);
void RecordFailure(const CommandContext& context, bool is_new);
void TrackKeys(const CommandContext& context, Session& client);
void ShowToMonitors(const CommandContext& context);
void NotifyObservers(const CommandContext& context, Session& client, int64_t duration_us, size_t reply_bytes,
                     bool is_announced);
void LogIfSlow(const CommandContext& context, int64_t duration_us);
void LogIfLarge(const CommandContext& context, size_t reply_bytes);

// A cheap upper bound for the size limits of COMMANDLOG. A limit of -1 (off) converts to the largest value.
inline bool MayBeLarge(const config::Config& config, Argv argv, size_t reply_bytes) {
  constexpr uint64_t kFramingMax = 16;  // per argument, and once per request
  uint64_t request_bytes_max = kFramingMax;
  for (const std::string_view argument : argv) request_bytes_max += kFramingMax + argument.size();
  return request_bytes_max >= static_cast<uint64_t>(config.commandlog_request_larger_than) ||
         reply_bytes >= static_cast<uint64_t>(config.commandlog_reply_larger_than);
}

// Whether RecordCommand may do more for a client's successful read than to count and to sample it.
inline bool NeedsOwnRecord(const CommandContext& context, int64_t duration_us, size_t reply_bytes) {
  const Services& services = context.services;
  // maxmemory-clients looks at the client, and not at its command.
  return CountCommandObservers(services, context.session) > int{services.client_limits.on()} ||
         duration_us >= RequestSampler::kSlowUs ||
         static_cast<uint64_t>(duration_us) >= static_cast<uint64_t>(services.config.slowlog_log_slower_than) ||
         MayBeLarge(services.config, context.argv, reply_bytes);
}

// A command across shards counts as the client has sent it, on the node that coordinates it. It may hold the loop
// several times: between the replies of other shards, in each attempt, and in previews at an owner. Each is a part,
// which counts only as time. The call counts once, at its end. The commands of a script count in each attempt.
enum class Extent : uint8_t { kWhole, kPart, kEnd };

struct CommandOutcome {
  int64_t duration_us = 0;  // for which it has held the loop; with kEnd, that of all its parts on this node
  size_t reply_bytes = 0;
  CommandContext::Failure failure = CommandContext::Failure::kNone;  // not kByReply
  Extent extent = Extent::kWhole;
  bool ran_on_main_thread = true;
  bool is_announced = false;  // MONITOR and tracking have seen it when it began (reply_later.h)
};

// `client` has sent the command, or the script that has called it.
[[gnu::always_inline]] inline void RecordCommand(const CommandContext& context, Session& client,
                                                 const CommandOutcome& outcome) {
  Services& services = context.services;
  Session& session = context.session;
  const CommandRow& row = context.row;
  const int64_t duration_us = outcome.duration_us + context.offloaded_us;
  const bool is_whole = outcome.extent == Extent::kWhole;
  // An effect only repeats a part of a command that is recorded elsewhere. Its time belongs to CLUSTER TXN.
  if (services.unit.repeats_effect()) [[unlikely]]
    return;
  if (outcome.extent != Extent::kEnd && services.latency.on() && !session.is_blocked())
    services.latency.Offer(row.has(kFast) ? "fast-command" : "command", outcome.duration_us);
  if (outcome.extent == Extent::kPart) {
    RecordStall(context, client, duration_us);
    return AddToStatistics(services, session, row, {.usec = duration_us});
  }
  if (CountCommandObservers(services, client) != 0) [[unlikely]]
    NotifyObservers(context, client, duration_us, outcome.reply_bytes, outcome.is_announced);
  AddToStatistics(services, session, row, {.calls = 1, .usec = is_whole ? duration_us : 0, .latency_us = duration_us});
  if (outcome.failure != CommandContext::Failure::kNone) [[unlikely]]
    RecordFailure(context, outcome.failure == CommandContext::Failure::kNew);
  // The slow log has an entry with the waits for each request across shards (proxy/cross_slot/accounting.h).
  const bool is_listed = !is_whole && session.transaction.running == 0;
  // A limit of -1 (off) converts to the largest value.
  if (!is_listed &&
      static_cast<uint64_t>(duration_us) >= static_cast<uint64_t>(services.config.slowlog_log_slower_than)) [[unlikely]]
    LogIfSlow(context, duration_us);
  if (client.kind != SessionKind::kNormal) return;
  if (const bool is_due = services.activity.sampler.Count(1); is_due || duration_us >= RequestSampler::kSlowUs)
      [[unlikely]] {
    if (is_whole) RecordStall(context, client, outcome.duration_us, outcome.ran_on_main_thread);
    SampleCommand(context, client, context.argv, duration_us, is_due);
  }
  if (&session == &client && MayBeLarge(services.config, context.argv, outcome.reply_bytes)) [[unlikely]]
    LogIfLarge(context, outcome.reply_bytes);
}

}  // namespace tessera
