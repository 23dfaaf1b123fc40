#include "server/execution/read_run.h"

#include <algorithm>
#include <cstdint>

#include "server/config/config.h"
#include "server/execution/command_accounting.h"
#include "server/execution/context.h"
#include "server/execution/execution_unit.h"

namespace tessera {
namespace {

// The last command of a run is charged the time of the whole run. These limits keep that time short.
constexpr size_t kRunArgumentsMax = 8;
constexpr size_t kRunBytesMax = 16 << 10;  // for the requests, and for the replies
// With a lower threshold, the slow log would report a run as one slow command.
constexpr uint64_t kRunUsMax = 100;

// A limit of -1 (off) converts to the largest value.
bool IsAbove(int64_t limit, uint64_t amount) { return static_cast<uint64_t>(limit) > amount; }

// Command names are short, so this is faster than a call of memcmp.
bool IsSameName(std::string_view one, std::string_view other) {
  return one.size() == other.size() && std::mismatch(one.begin(), one.end(), other.begin()).first == one.end();
}

}  // namespace

bool ReadRun::MayBegin(const CommandContext& context) const {
  const CommandRow& row = context.row;
  if (!row.has(kFast) || !row.has(kReadOnly | kOnlyAnswers)) return false;
  if (context.argv.size() > kRunArgumentsMax || bytes_ > kRunBytesMax) return false;
  const Session& session = context.session;
  const config::Config& config = context.config;
  const bool may_be_logged = !IsAbove(config.slowlog_log_slower_than, kRunUsMax) ||
                             !IsAbove(config.commandlog_request_larger_than, kRunBytesMax) ||
                             !IsAbove(config.commandlog_reply_larger_than, kRunBytesMax);
  return session.kind == SessionKind::kNormal && session.reply_mode == ReplyMode::kOn && !may_be_logged &&
         CountCommandObservers(context.services, session) == 0;
}

[[gnu::flatten]] size_t ReadRun::Execute(CommandContext& context, Gatekeeper& gates) {
  Session& session = context.session;
  const CommandRow& row = context.row;
  const ExecutionUnit& unit = context.services.unit;
  const uint64_t errors = session.reply.error_count();
  size_t replied = session.out.size();
  const size_t replied_max = replied + kRunBytesMax;
  // A read propagates a deletion if its key has expired, and pushes a message if the client subscribes to that event.
  const auto needs_only_counting = [&] {
    return session.reply.error_count() == errors && session.out.size() <= replied_max && unit.alone() &&
           session.pushes.empty();
  };
  const Argv first = context.argv;
  row.handler(context);
  for (; executed_ < requests_.size() && needs_only_counting(); ++executed_) {
    const Argv next = requests_[executed_];
    if (next.size() != context.argv.size() || !IsSameName(next[0], context.argv[0])) break;
    const store::Keyspace::PreparedKey prepared(context.keyspace, keys_[executed_]);
    if (!gates.PassesAgain(session, row, next)) break;
    context.argv = next;
    replied = session.out.size();
    row.handler(context);
  }
  AddToStatistics(context.services, session, row, {.calls = executed_, .latency_us = 0});
  // The dispatcher counts the last command.
  if (RequestSampler& sampler = context.services.activity.sampler; sampler.Count(static_cast<int64_t>(executed_))) {
    const size_t drawn = sampler.RandomBelow(executed_);
    SampleCommand(context, session, drawn == 0 ? first : Argv(requests_[drawn - 1]), 0, /*is_due=*/true);
  }
  return last_reply_begin_ = replied;
}

}  // namespace tessera
