#include "server/execution/read_run.h"

#include <algorithm>
#include <cstdint>

#include "server/clients/client_limits.h"
#include "server/clients/monitors.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/execution/execution_unit.h"
#include "server/records/key_usage.h"

namespace tessera {
namespace {

// The last command of a run is given the time of all, so the others must be quick. These limits see to that.
constexpr size_t kRunArgumentsMax = 8;
constexpr size_t kRunBytesMax = 16 << 10;  // of the requests, and of the replies
// A slow log that asks for less would take a run for a slow command.
constexpr uint64_t kRunUsMax = 100;

// A limit of -1 is the greatest.
bool IsAbove(int64_t limit, uint64_t amount) { return static_cast<uint64_t>(limit) > amount; }

// Names are a few letters long: a call of memcmp would take longer than this.
bool IsSameName(std::string_view one, std::string_view other) {
  return one.size() == other.size() && std::mismatch(one.begin(), one.end(), other.begin()).first == one.end();
}

}  // namespace

bool ReadRun::MayBegin(const CommandContext& context) const {
  const CommandRow& row = context.row;
  if (!row.has(kFast) || !row.has(kReadOnly | kOnlyAnswers)) return false;
  if (context.argv.size() > kRunArgumentsMax || bytes_ > kRunBytesMax) return false;
  const Session& session = context.session;
  const Services& services = context.services;
  const config::Config& config = context.config;
  const bool is_watched = session.tracking != nullptr || !services.monitors.empty() || services.key_usage.wanted() ||
                          services.client_limits.on();
  const bool may_be_logged = !IsAbove(config.slowlog_log_slower_than, kRunUsMax) ||
                             !IsAbove(config.commandlog_request_larger_than, kRunBytesMax) ||
                             !IsAbove(config.commandlog_reply_larger_than, kRunBytesMax);
  return session.kind == SessionKind::kNormal && session.reply_mode == ReplyMode::kOn && !is_watched && !may_be_logged;
}

[[gnu::flatten]] size_t ReadRun::Execute(CommandContext& context, Gatekeeper& gates) {
  Session& session = context.session;
  const CommandRow& row = context.row;
  const ExecutionUnit& unit = context.services.unit;
  const uint64_t errors = session.reply.error_count();
  size_t replied = session.out.size();
  const size_t replied_max = replied + kRunBytesMax;
  // A read propagates when it finds its key expired, and pushes when the client listens to what it causes.
  const auto was_plain = [&] {
    return session.reply.error_count() == errors && session.out.size() <= replied_max && unit.alone() &&
           session.pushes.empty();
  };
  row.handler(context);
  for (; taken_ < requests_.size() && was_plain(); ++taken_) {
    const Argv next = requests_[taken_];
    if (next.size() != context.argv.size() || !IsSameName(next[0], context.argv[0])) break;
    const store::Keyspace::PreparedKey prepared(context.keyspace, keys_[taken_]);
    if (!gates.PassesAgain(session, row, next)) break;
    context.argv = next;
    replied = session.out.size();
    row.handler(context);
  }
  Stats& stats = context.services.stats;
  Stats::PerCommand& figures = stats.Of(row);
  stats.commands_processed += taken_;
  session.commands += taken_;
  figures.calls += taken_;
  if (context.config.latency_tracking) figures.latency.Add(0, taken_);
  return replied;
}

}  // namespace tessera
