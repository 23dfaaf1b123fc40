#include "server/metrics/activity_report.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

#include "server/clients/clients.h"
#include "server/config/options.h"
#include "server/execution/reply_barrier.h"
#include "server/execution/server_state.h"
#include "server/execution/services.h"
#include "server/metrics/activity_collector.h"
#include "server/metrics/memory_profiler.h"
#include "server/records/slowlog.h"
#include "server/records/stats.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/replication.h"
#include "server/rows/command_table.h"

namespace tessera {
namespace {

constexpr size_t kReportedItems = 10;

// "CONFIG GET"
std::string ShownNameOf(const CommandTable& commands, const CommandRow& row) {
  std::string name = commands.FullName(row);
  for (char& c : name) c = c == '|' ? ' ' : static_cast<char>(std::toupper(c));
  return name;
}

void AddCommands(const Services& services, Now now, status::NodeActivity& report) {
  const ActivityLog::CommandMark& mark = services.activity.older_mark;
  report.command_window_ms = (now.mono_us - mark.mono_us) / 1000;
  const ActivityLog::CommandMark::Counts none;
  for (const auto& [row, counts] : services.stats.per_command) {
    const auto marked = mark.commands.find(row);
    const auto& before = marked != mark.commands.end() ? marked->second : none;
    // The primary reports its writes.
    const bool is_replicated = services.replication.is_replica() && row->has(kWrite | kTransactionControl);
    if (counts.calls <= before.calls || is_replicated) continue;
    report.commands.push_back({ShownNameOf(services.commands, *row), static_cast<int64_t>(counts.calls - before.calls),
                               counts.usec - before.usec, counts.latency.PercentileSince(before.latency, 99)});
  }
}

// Sums up the samples of each key, client or user.
class SampleSums {
 public:
  void Add(int db, std::string_view name, bool is_visible, const RequestSampler::Sample& sample) {
    status::Share& sum = sums_[{db, name}];
    if (sum.samples++ == 0 && is_visible) sum.name = name;
    sum.requests_per_s += sample.weight;
    sum.usec_per_s += sample.weight * sample.duration_us;
  }

  std::vector<status::Share> Greatest(int64_t (*rank)(const status::Share&), int64_t samples_min,
                                      int64_t span_us) const {
    std::multimap<int64_t, const status::Share*, std::greater<>> ranked;
    for (const auto& [key, sum] : sums_)
      if (sum.samples >= samples_min) ranked.emplace(rank(sum), &sum);
    std::vector<status::Share> shares;
    for (auto at = ranked.begin(); at != ranked.end() && shares.size() < kReportedItems; ++at) {
      const status::Share& sum = *at->second;
      shares.push_back(
          {sum.name, sum.samples, sum.requests_per_s * 1'000'000 / span_us, sum.usec_per_s * 1'000'000 / span_us});
    }
    return shares;
  }

 private:
  std::map<std::pair<int, std::string_view>, status::Share> sums_;
};

void AddSamples(const RequestSampler& sampler, Now now, const Viewer& viewer, status::NodeActivity& report) {
  constexpr int64_t kAgeUsMax = 60'000'000, kSpanUsMin = 100'000, kHotSamplesMin = 4;
  SampleSums keys, clients, users;
  int64_t span_us = kSpanUsMin;
  for (const RequestSampler::Sample& sample : sampler.samples()) {
    if (sample.weight == 0 || now.mono_us - sample.mono_us > kAgeUsMax) continue;
    span_us = std::max(span_us, now.mono_us - sample.mono_us);
    clients.Add(0, sample.client, viewer.sees_clients(), sample);
    users.Add(0, sample.user, viewer.sees_clients(), sample);
    ++report.samples;
    // A pattern may match the beginning of a key, but not the whole.
    const bool is_whole = sample.key.size() < RequestSampler::kTextBytesMax;
    if (sample.has_key)
      keys.Add(sample.db, sample.key, is_whole ? viewer.SeesKey(sample.db, sample.key) : viewer.SeesEveryKey(), sample);
  }
  const auto load = [](const status::Share& sum) { return sum.usec_per_s + sum.requests_per_s; };
  report.hot_keys = keys.Greatest([](const status::Share& sum) { return sum.requests_per_s; }, kHotSamplesMin, span_us);
  report.clients = clients.Greatest(load, 0, span_us);
  report.users = users.Greatest(load, 0, span_us);
}

// The log has no database, and shortens long commands. The arguments of a script or of SORT may name any key.
bool SeesArguments(const Services& services, const Viewer& viewer, const CommandRow& row,
                   std::span<const std::string_view> argv) {
  if (!viewer.sees_slow_log() || viewer.SeesEveryKey()) return viewer.sees_slow_log();
  const bool is_shortened =
      std::ranges::any_of(argv, [](std::string_view word) { return word.find("... (") != word.npos; });
  std::vector<KeyPosition> keys;
  const bool may_name_other_keys =
      row.group == Group::kScripting || std::ranges::count(row.keys, KeySpec::Begin::kUnknown, &KeySpec::begin) != 0;
  if (is_shortened || may_name_other_keys || !FindKeys(row, argv, keys) || keys.empty()) return false;
  for (int db = 0; db < services.keyspace.database_count(); ++db)
    for (const KeyPosition& key : keys)
      if (!viewer.SeesKey(db, argv[static_cast<size_t>(key.index)])) return false;
  return true;
}

void AddSlowLog(const Services& services, const Viewer& viewer, status::NodeActivity& report) {
  for (const SlowLog::Entry& entry : services.slowlog.entries()) {
    if (report.slow_log.size() == kReportedItems) break;
    const std::vector<std::string_view> argv(entry.argv.begin(), entry.argv.end());
    status::SlowWork& shown = report.slow_log.emplace_back(status::SlowWork{entry.unix_s, entry.amount});
    if (viewer.sees_clients())
      shown.client = entry.peer + (entry.client_name.empty() ? "" : " ") +
                     entry.client_name.substr(0, RequestSampler::kTextBytesMax);
    const CommandRow* row = services.commands.Find(argv).row;
    if (row == nullptr) continue;
    shown.command = SeesArguments(services, viewer, *row, argv)
                        ? fmt::format("{}", fmt::join(argv, " ")).substr(0, RequestSampler::kTextBytesMax)
                        : ShownNameOf(services.commands, *row);
  }
}

// Empty if the client is not blocked, or is counted among the held requests.
std::string_view AwaitedBy(const Session& session) {
  switch (session.blocked.kind) {
    case BlockKind::kKeys:
      return "data, as with BLPOP";
    case BlockKind::kWait:
    case BlockKind::kWaitAof:
      return "WAIT or WAITAOF";
    case BlockKind::kProxy:
      return "other shards";
    case BlockKind::kShutdown:
    case BlockKind::kFreeing:
    case BlockKind::kExternal:
      return "a command in the background";
    default:
      return {};
  }
}

void AddClients(const Services& services, Now now, const Viewer& viewer, status::NodeActivity& report) {
  constexpr size_t kStuckBytesMin = 256 << 10, kBacklogBytesMin = 16 << 20;
  constexpr int64_t kStuckUs = 2'000'000;
  using enum Obstacle::Reason;
  const HeldRequests& held = services.clients.held();
  std::map<std::string_view, size_t> waits = {
      {"a pause or a failover", held.Count(kPause)},
      {"the disk", held.Count(kDisk) + held.Count(kSave) + held.Count(kValues)},
      {"a slot migration", held.Count(kMigrate) + held.Count(kHandOver) + held.Count(kScript)},
      {"a transaction across shards", held.Count(kLock) + held.Count(kClaim)},
      {"a sync, the replicas or the lease", services.barrier.CountHeldReplies()}};
  const Session* slowest = nullptr;
  for (const auto& [id, session] : services.clients.all()) {
    if (session->is_blocked()) ++waits[AwaitedBy(*session)];
    const size_t bytes = session->out.size();
    if (bytes < kStuckBytesMin || session->kind != SessionKind::kNormal || session->link == nullptr) continue;
    const bool is_stuck = bytes >= kBacklogBytesMin || now.mono_us - session->last_interaction_us >= kStuckUs;
    if (is_stuck && session->link->figures().want_write && (slowest == nullptr || bytes > slowest->out.size()))
      slowest = session;
  }
  for (const auto& [reason, count] : waits)
    if (!reason.empty() && count != 0) report.waits.push_back({std::string(reason), static_cast<int64_t>(count)});
  if (slowest == nullptr) return;
  const std::string name =
      slowest->peer + (slowest->name.empty() ? "" : " ") + slowest->name.substr(0, RequestSampler::kTextBytesMax);
  report.unread.push_back({viewer.sees_clients() ? name : "", static_cast<int64_t>(slowest->out.size())});
}

void AddMemory(const Services& services, const Viewer& viewer, status::NodeActivity& report) {
  constexpr uint64_t kSamples = 500;
  const std::string_view policy[] = {"maxmemory-policy"};
  if (services.config.maxmemory != 0) report.eviction_policy = services.options.Get(policy).at(0).second;
  report.keys_without_ttl = CountKeysWithoutTtl(services);
  MemoryProfiler profiler(services, viewer, kSamples);
  while (!profiler.Step([] { return false; })) continue;
  report.memory = profiler.Finish();
  report.memory.Trim(2 * kReportedItems, kReportedItems);
}

}  // namespace

status::NodeActivity ReportActivity(const Services& services, Now now, const Viewer& viewer) {
  UpdateHistory(services, now);
  const ActivityLog& log = services.activity;
  status::NodeActivity report = {.unix_s = now.unix_s(), .requests_per_s = log.requests_per_s, .history = log.history};
  for (const ActivityLog::Event& event : log.events()) report.events.push_back({event.unix_s, event.count, event.text});
  for (const ActivityLog::Stall& stall : log.stalls())
    report.stalls.push_back({stall.unix_s, stall.duration_us,
                             stall.command != nullptr ? ShownNameOf(services.commands, *stall.command) : ""});
  AddCommands(services, now, report);
  AddSamples(log.sampler, now, viewer, report);
  AddSlowLog(services, viewer, report);
  AddClients(services, now, viewer, report);
  report.scripts_with_prefix = log.script_prefix.Scripts(now.mono_ms());
  if (viewer.SeesEveryKey()) report.proposed_prefix = log.script_prefix.rule();
  if (services.server_state.is_loading() || services.replication.is_replica()) return report;
  AddMemory(services, viewer, report);
  const bool is_copy_gone = services.clients.Find(log.copy_client_id) == nullptr;
  if (is_copy_gone && copy::TargetState(services.keyspace).mode() == copy::kReadOnlyMode)
    report.read_only_idle_s = (now.mono_us - log.copy_written_us) / 1'000'000;
  return report;
}

}  // namespace tessera
