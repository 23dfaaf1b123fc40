// Risks in the keys, and in how the load is spread over them.
#include <algorithm>

#include "server/records/repetition.h"
#include "server/status/rules/rule.h"

namespace tessera::status {
namespace {

constexpr int64_t kBusyRequestsPerS = 1000;

bool UsesHalfACore(const NodeActivity& activity) { return activity.recent_cpu_usec >= kRecentSeconds * 500'000; }

// A queue, a stream or a filter gets most requests by design. It matters only when its node is at its limit.
Verdict FindHotKey(const Suspect& node) {
  constexpr int64_t kSamplesMin = 100;
  if (node.activity.hot_keys.empty()) return std::nullopt;
  const Share& key = node.activity.hot_keys.front();
  if (key.samples < kSamplesMin || 3 * key.samples < node.activity.samples || key.requests_per_s < kBusyRequestsPerS)
    return std::nullopt;
  const bool is_cacheable = 10 * key.uncacheable_samples < key.samples;
  if (!is_cacheable && node.activity.busy_s < kSaturatedSMin) return std::nullopt;
  return Evidence{
      key.requests_per_s,
      fmt::format("gets {} of its requests for {}, {} per second", PercentText(key.samples, node.activity.samples),
                  Naming("key", key.name), CountText(key.requests_per_s)),
      is_cacheable ? "More shards do not help. Cache the value in the clients (CLIENT TRACKING), or split the key."
                   : "More shards help only if the application splits the key."};
}

int64_t RecentRequestRate(const NodeActivity& activity) {
  constexpr int64_t kWindowS = 30;
  return static_cast<int64_t>(activity.history.PerSecond(LastHour::kRequests, kWindowS));
}

Verdict FindHotShard(const Suspect& node) {
  constexpr int64_t kFactor = 3;
  const int64_t rate = RecentRequestRate(node.activity);
  if (node.member.slots.empty() || rate < kBusyRequestsPerS) return std::nullopt;
  if (!UsesHalfACore(node.activity) && !FindHotKey(node)) return std::nullopt;
  const int64_t others = node.totals.shards - 1, their_rate = node.totals.requests_per_s - rate;
  if (others == 0 || rate < their_rate / others * kFactor) return std::nullopt;
  return Evidence{rate,
                  fmt::format("gets {} requests/s, and the other shards {} on average", CountText(rate),
                              CountText(their_rate / others)),
                  "Look for a hot key or hash tag. CLUSTER SLOT-STATS shows which slots to move."};
}

// Streams, filters and the like are made to be large, and nobody reads them whole.
Verdict FindLargeKey(const Suspect& node) {
  constexpr int64_t kLargeBytes = 8 << 20, kHugeBytes = 32 << 20, kAnyTypeBytes = 1 << 30;
  constexpr std::string_view kReadWhole[] = {"string", "list", "hash", "set", "zset", "ReJSON-RL"};
  if (!node.is_primary()) return std::nullopt;
  const MemoryProfile& memory = node.activity.memory;
  const int64_t limit = node.member.report.memory_limit;
  const int64_t whole_min = std::clamp(memory.Total().bytes / 10, kLargeBytes, kHugeBytes);
  const int64_t other_min = limit > 0 ? std::clamp(limit / 2, kLargeBytes, kAnyTypeBytes) : kAnyTypeBytes;
  for (const LargeKey& key : memory.largest)
    if (key.bytes >= (std::ranges::count(kReadWhole, key.type) != 0 ? whole_min : other_min))
      return Evidence{key.bytes,
                      fmt::format("has {} in {}", BytesText(key.bytes), Naming(Printable(key.type), key.name)),
                      "One key cannot be spread over shards. If it is a queue, check its consumers. Otherwise consider "
                      "several keys."};
  return std::nullopt;
}

bool GrowsSteadily(const LastHour& history) {
  constexpr size_t kMinutes = 10, kStepsPerMinute = kMinuteS / LastHour::kStepS;
  if (history.steps.size() <= kMinutes * kStepsPerMinute) return false;
  const auto keys_before = [&](size_t minutes) {
    return history.steps[history.steps.size() - 1 - minutes * kStepsPerMinute][LastHour::kKeysWithoutTtl];
  };
  for (size_t minutes = 0; minutes < kMinutes; ++minutes)
    if (keys_before(minutes) <= keys_before(minutes + 1)) return false;
  return true;
}

// An import looks like a leak until it ends.
bool HasStoppedGrowing(const NodeActivity& activity, int64_t growth) {
  constexpr size_t kSteps = kFiveMinutesS / LastHour::kStepS;
  const std::vector<LastHour::Step>& steps = activity.history.steps;
  if (steps.size() <= kSteps) return false;
  return activity.keys_without_ttl - steps[steps.size() - 1 - kSteps][LastHour::kKeysWithoutTtl] < growth / 100;
}

int64_t KeysWithoutTtl(const KeyGroup& prefix) {
  return prefix.bytes_without_ttl / std::max<int64_t>(prefix.bytes / std::max<int64_t>(prefix.keys, 1), 1);
}

// Keys without a TTL are normal in a database. They are suspicious where other keys expire, where the memory is running
// out, or if they never stop growing.
Verdict FindLeak(const Suspect& node) {
  constexpr int64_t kGrowthMin = 1000, kBytesMin = 1 << 20, kExpiringKeysMin = 100;
  const NodeActivity& activity = node.activity;
  const MemoryProfile& memory = activity.memory;
  if (!node.is_primary() || activity.history.steps.empty() || activity.eviction_policy.starts_with("allkeys"))
    return std::nullopt;
  const int64_t growth = activity.keys_without_ttl - activity.history.steps.front()[LastHour::kKeysWithoutTtl];
  if (growth < std::max(kGrowthMin, activity.keys_without_ttl / 10)) return std::nullopt;
  if (HasStoppedGrowing(activity, growth)) return std::nullopt;
  const int64_t limit = node.member.report.memory_limit;
  const bool others_expire =
      memory.keys - activity.keys_without_ttl >= kExpiringKeysMin || activity.eviction_policy.starts_with("volatile");
  const std::optional<TieringReport>& tiering = node.member.report.tiering;
  const bool is_half_empty = limit == 0 || memory.used_memory < limit / 2 || (tiering && tiering->HasSpace(50));
  if (!others_expire && is_half_empty && !GrowsSteadily(activity.history)) return std::nullopt;
  std::vector<KeyGroup> suspects;
  int64_t all_bytes = 0;  // without single large keys
  for (const KeyGroup& prefix : memory.prefixes) {
    if (prefix.keys < kExpiringKeysMin) continue;
    all_bytes += prefix.bytes;
    if (KeysWithoutTtl(prefix) >= kGrowthMin && prefix.name != MemoryProfile::kOtherPrefixes)
      suspects.push_back(prefix);
  }
  std::ranges::sort(suspects, std::greater(), &KeyGroup::bytes_without_ttl);
  if (suspects.empty() || suspects[0].bytes_without_ttl < std::max(kBytesMin, all_bytes / 2)) return std::nullopt;
  std::string text = fmt::format("has gained {} without a TTL within an hour", Counted(growth, "key"));
  // The history has no prefixes. The largest one has grown for certain only if the others cannot explain the growth.
  const bool is_certain = activity.keys_without_ttl - KeysWithoutTtl(suspects[0]) < growth / 2;
  text += is_certain ? ", and has about " : ", but it is not known where. It has about ";
  for (size_t i = 0; i < std::min<size_t>(suspects.size(), is_certain ? 1 : 3); ++i)
    text += fmt::format("{}{} of such keys under {}", i == 0 ? "" : ", and ", BytesText(suspects[i].bytes_without_ttl),
                        Naming("prefix", suspects[i].name));
  return Evidence{suspects[0].bytes_without_ttl, text,
                  "Check whether the application is meant to keep them. If not, let it write them with a TTL."};
}

// A cache that evicts all the time, or at regular times, is healthy.
Verdict FindEvictionBurst(const Suspect& node) {
  constexpr int64_t kPeakMin = 1000, kBusyStepsMax = kMinuteS / LastHour::kStepS;
  const LastHour& history = node.activity.history;
  const int64_t peak = history.Max(LastHour::kEvictions, kFiveMinutesS);
  // The last 5 minutes are compared with the time before, unless that is shorter.
  constexpr int64_t kRecentSteps = kFiveMinutesS / LastHour::kStepS;
  const int64_t steps = std::ssize(history.steps) - (std::ssize(history.steps) >= 2 * kRecentSteps ? kRecentSteps : 0);
  const int64_t busy_steps =
      std::count_if(history.steps.begin(), history.steps.begin() + steps,
                    [peak](const LastHour::Step& step) { return step[LastHour::kEvictions] >= peak / 5; });
  if (peak < kPeakMin || busy_steps > kBusyStepsMax || 3 * busy_steps > steps) return std::nullopt;
  const int64_t evicted = history.Sum(LastHour::kEvictions, kFiveMinutesS);
  // A cache that has just become full still serves its readers.
  const int64_t hits = history.Sum(LastHour::kHits, kMinuteS), misses = history.Sum(LastHour::kMisses, kMinuteS);
  if (hits > 4 * misses && history.Sum(LastHour::kEvictions, kMinuteS) < hits) return std::nullopt;
  return Evidence{evicted,
                  fmt::format("evicted {} in the last 5 minutes, far more than usual", Counted(evicted, "key")),
                  "Look for a new prefix or a large key in the memory report, or raise maxmemory."};
}

Verdict FindMissesAfterFlush(const Suspect& node) {
  constexpr int64_t kMissesMin = 100;
  const NodeActivity& activity = node.activity;
  const int64_t misses = activity.misses_since_flush;
  if (activity.flushed_keys == 0 || misses < std::max(kMissesMin, activity.hits_since_flush)) return std::nullopt;
  return Evidence{
      misses,
      fmt::format("lost {} to FLUSHALL or FLUSHDB, and {} of the reads since then have missed",
                  Counted(activity.flushed_keys, "key"), PercentText(misses, misses + activity.hits_since_flush)),
      "If that was a mistake, the timeline has its time for tessera-cluster restore --until."};
}

// A restart also erases the history that FindSuddenMisses needs.
Verdict FindMissesAfterRestart(const Suspect& node) {
  constexpr int64_t kMissesMin = 100;
  const NodeActivity& activity = node.activity;
  const auto has_had = [&activity](RepeatedEvent event) {
    return std::ranges::count(activity.repetitions, kRepetitionNames[static_cast<size_t>(event)], &Repeated::kind) != 0;
  };
  const bool may_have_synchronised = !node.is_primary() || has_had(RepeatedEvent::kRoleChange);
  if (!has_had(RepeatedEvent::kCrash) || activity.has_started_empty == 0 || may_have_synchronised) return std::nullopt;
  const int64_t hits = activity.history.Sum(LastHour::kHits, kMinuteS);
  const int64_t misses = activity.history.Sum(LastHour::kMisses, kMinuteS);
  if (misses < std::max(kMissesMin, hits)) return std::nullopt;
  return Evidence{misses,
                  fmt::format("had no keys after a crash or a kill, and {} of the last minute's reads have missed",
                              PercentText(misses, hits + misses)),
                  "If the keys should survive a restart, check its volume and the options save and appendonly."};
}

// Misses have taken the place of hits. A new job that looks for absent keys only adds misses.
Verdict FindSuddenMisses(const Suspect& node) {
  constexpr int64_t kReadsMin = 500;
  const LastHour& history = node.activity.history;
  const int64_t window_s = history.Sum(LastHour::kMisses, 0) >= kReadsMin ? 0 : LastHour::kStepS;
  const int64_t hits = history.Sum(LastHour::kHits, window_s), misses = history.Sum(LastHour::kMisses, window_s);
  const int64_t earlier_hits = history.Sum(LastHour::kHits, kFiveMinutesS) - hits;
  const bool have_hits_fallen =
      2 * history.PerSecond(LastHour::kHits, window_s) < history.PerSecond(LastHour::kHits, kFiveMinutesS);
  if (misses < std::max(kReadsMin, hits) || earlier_hits < kReadsMin || !have_hits_fallen) return std::nullopt;
  const int64_t earlier_reads = earlier_hits + history.Sum(LastHour::kMisses, kFiveMinutesS) - misses;
  if (3 * earlier_hits < 2 * earlier_reads) return std::nullopt;
  return Evidence{
      misses,
      fmt::format("finds {} of the keys that clients read, down from {}", PercentText(hits, hits + misses),
                  PercentText(earlier_hits, earlier_reads)),
      "Keys have expired or were removed, or the clients use other names. See INFO stats and the timeline."};
}

}  // namespace

Totals Totals::Of(const Survey& survey) {
  Totals totals;
  for (const Member& member : survey.members) {
    if (member.report.activity == nullptr) continue;
    ++totals.nodes;
    totals.proxy_ports += member.report.activity->proxy_port > 0 ? 1 : 0;
    if (member.slots.empty()) continue;
    ++totals.shards;
    totals.requests_per_s += RecentRequestRate(*member.report.activity);
  }
  return totals;
}

std::span<const Rule> DataRules() {
  static constexpr Rule kRules[] = {{"Flushed keys", FindMissesAfterFlush},
                                    {"Empty restart", FindMissesAfterRestart},
                                    {"Sudden misses", FindSuddenMisses},
                                    {"Sudden evictions", FindEvictionBurst},
                                    {"Possible leak", FindLeak},
                                    {"Large key", FindLargeKey},
                                    {"Hot key", FindHotKey},
                                    {"Hot shard", FindHotShard}};
  return kRules;
}

}  // namespace tessera::status
