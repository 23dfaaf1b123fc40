#include "server/status/findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "server/status/units.h"

namespace tessera::status {
namespace {

constexpr int64_t kMinuteS = 60, kRecentS = 5 * kMinuteS, kStallWindowS = 15 * kMinuteS;
constexpr int64_t kBusyRequestsPerS = 1000;

struct Evidence {
  int64_t weight;    // to compare nodes
  std::string text;  // it follows the node's name
  const char* remedy;
};
using Verdict = std::optional<Evidence>;

// Of the primaries that report their activity.
struct ShardLoad {
  int64_t shards = 0, requests_per_s = 0;
};

struct Suspect {
  const ShardLoad& all_shards;
  const Member& member;
  const NodeActivity& activity;

  bool is_primary() const { return member.role == Member::Role::kPrimary; }
};

// "the key 'a'", or "one key" if its name is hidden.
std::string Naming(std::string_view kind, const std::string& name) {
  return name.empty() ? fmt::format("one {}", kind) : fmt::format("the {} '{}'", kind, Printable(name));
}

Verdict FindStalls(const Suspect& node) {
  constexpr int64_t kTotalUsMin = 300'000;
  SlowWork longest;
  int64_t count = 0, total_us = 0;
  for (const SlowWork& stall : node.activity.stalls) {
    if (stall.unix_s < node.activity.unix_s - kStallWindowS) continue;
    ++count;
    total_us += stall.usec;
    if (stall.usec > longest.usec) longest = stall;
  }
  if (total_us < kTotalUsMin) return std::nullopt;
  const std::string text = fmt::format("had {} in the last 15 minutes, the longest of {}", Counted(count, "stall"),
                                       DurationText(longest.usec));
  if (longest.command.empty())
    return Evidence{
        total_us, text,
        "No single command caused it. Look for long pipelines, and check the host for CPU limits and swapping."};
  return Evidence{total_us, fmt::format("{} in {}", text, Printable(longest.command)),
                  "All clients of the node wait meanwhile. Find the caller in the slow log, and split its work."};
}

Verdict FindSlowCommand(const Suspect& node) {
  constexpr int64_t kCallsMin = 5, kSlowUs = 10'000, kSlowKeysUs = 500;
  CommandLoad worst;
  for (const CommandLoad& command : node.activity.commands) {
    const int64_t slow_us = command.name == "KEYS" ? kSlowKeysUs : kSlowUs;
    if (command.calls >= kCallsMin && command.usec / command.calls >= slow_us && command.usec > worst.usec)
      worst = command;
  }
  if (worst.calls == 0) return std::nullopt;
  const char* remedy = worst.name == "KEYS"
                           ? "KEYS reads every key while all other clients wait. Use SCAN, or keep the names in a set."
                           : "Other clients wait meanwhile. Read or change fewer elements with each call.";
  return Evidence{worst.usec,
                  fmt::format("ran {} {} in the last minute, for {} each", Printable(worst.name),
                              Counted(worst.calls, "time"), DurationText(worst.usec / worst.calls)),
                  remedy};
}

Verdict FindSlowDisk(const Suspect& node) {
  constexpr int64_t kSlowMsMin = 1500;
  const LastHour& history = node.activity.history;
  if (history.Sum(LastHour::kSlowDiskMs, kMinuteS) < kSlowMsMin) return std::nullopt;
  const int64_t longest_ms = history.Max(LastHour::kDiskWaitMs, kMinuteS);
  return Evidence{longest_ms, "has waited for its disk for up to " + DurationText(longest_ms * 1000),
                  "Check the volume's limits and its other users, or fail over to a node with a faster disk."};
}

Verdict FindFailingTieringDisk(const Suspect& node) {
  const std::optional<TieringReport>& tiering = node.member.report.tiering;
  if (!tiering || !tiering->disk_fails()) return std::nullopt;
  return Evidence{
      tiering->values,
      fmt::format("has {} on a disk that {}", Counted(tiering->values, "value"),
                  tiering->state == TieringReport::State::kHanging ? "does not respond" : "returns errors"),
      "Fail over if the node is still a primary. Then check the volume of tiering-dir and the kernel's log."};
}

Verdict FindDamagedValues(const Suspect& node) {
  const std::optional<TieringReport>& tiering = node.member.report.tiering;
  if (!tiering || tiering->damaged_records <= 0) return std::nullopt;
  return Evidence{
      tiering->damaged_records, fmt::format("has {} on its disk", Counted(tiering->damaged_records, "damaged record")),
      "Fail over, or restart the node from its AOF or RDB file. Or overwrite or delete the keys named in its log."};
}

Verdict FindFullTieringDisk(const Suspect& node) {
  const std::optional<TieringReport>& tiering = node.member.report.tiering;
  if (!tiering || tiering->state != TieringReport::State::kFull || node.member.report.evicts) return std::nullopt;
  return Evidence{tiering->bytes,
                  fmt::format("has filled its disk with {} of values, so it refuses writes at maxmemory",
                              BytesText(tiering->bytes)),
                  "Raise tiering-max-size, free space on the volume, add shards, or delete keys."};
}

Verdict FindMemoryFullOfKeys(const Suspect& node) {
  constexpr int kDiskPercentMax = 75;
  const NodeReport& report = node.member.report;
  if (!report.tiering || !report.tiering->HasSpace(kDiskPercentMax) || !report.fill.is_nearly_full() || report.evicts)
    return std::nullopt;
  return Evidence{static_cast<int64_t>(report.fill.bytes),
                  "has nearly filled its memory with keys and values that cannot move to its disk",
                  "Raise maxmemory, add shards, or delete keys. A larger disk does not help."};
}

Verdict FindSmallReplica(const Suspect& node) {
  const DatasetFill& fill = node.member.report.fill;
  if (!node.member.report.is_replica || !fill.is_overfull()) return std::nullopt;
  return Evidence{static_cast<int64_t>(fill.bytes - fill.capacity_bytes),
                  fmt::format("holds {} with a capacity of {}, so it would evict keys or refuse writes as a primary",
                              BytesText(fill.bytes), BytesText(fill.capacity_bytes)),
                  "Give it the maxmemory, tiering-dir and tiering-max-size of its primary."};
}

Verdict FindUnreadReplies(const Suspect& node) {
  const char* remedy = "Fix or kill the client (omem in CLIENT LIST). client-output-buffer-limit bounds its memory.";
  if (!node.activity.unread.empty()) {
    const Quantity& client = node.activity.unread.front();
    return Evidence{client.amount,
                    fmt::format("holds {} of replies that {} does not read", BytesText(client.amount),
                                Naming("client", client.name)),
                    remedy};
  }
  const int64_t dropped = node.activity.history.Sum(LastHour::kDroppedClients, kRecentS);
  if (dropped == 0) return std::nullopt;
  return Evidence{
      dropped,
      fmt::format("closed {} in the last 5 minutes, because of unread replies", Counted(dropped, "connection")),
      remedy};
}

Verdict FindHotKey(const Suspect& node) {
  constexpr int64_t kSamplesMin = 100;
  if (node.activity.hot_keys.empty()) return std::nullopt;
  const Share& key = node.activity.hot_keys.front();
  if (key.samples < kSamplesMin || 3 * key.samples < node.activity.samples || key.requests_per_s < kBusyRequestsPerS)
    return std::nullopt;
  return Evidence{
      key.requests_per_s,
      fmt::format("gets {} of its requests for {}, {} per second", PercentText(key.samples, node.activity.samples),
                  Naming("key", key.name), CountText(key.requests_per_s)),
      "More shards do not help. Cache the value in the clients (CLIENT TRACKING), or split the key."};
}

int64_t RecentRequestRate(const NodeActivity& activity) {
  constexpr int64_t kWindowS = 30;
  return static_cast<int64_t>(activity.history.PerSecond(LastHour::kRequests, kWindowS));
}

ShardLoad LoadOfShards(const Survey& survey) {
  ShardLoad load;
  for (const Member& member : survey.members) {
    if (member.slots.empty() || member.report.activity == nullptr) continue;
    ++load.shards;
    load.requests_per_s += RecentRequestRate(*member.report.activity);
  }
  return load;
}

Verdict FindHotShard(const Suspect& node) {
  constexpr int64_t kFactor = 3;
  const int64_t rate = RecentRequestRate(node.activity);
  if (node.member.slots.empty() || rate < kBusyRequestsPerS) return std::nullopt;
  const int64_t others = node.all_shards.shards - 1, their_rate = node.all_shards.requests_per_s - rate;
  if (others == 0 || rate < their_rate / others * kFactor) return std::nullopt;
  return Evidence{rate,
                  fmt::format("gets {} requests/s, and the other shards {} on average", CountText(rate),
                              CountText(their_rate / others)),
                  "Look for a hot key or hash tag. CLUSTER SLOT-STATS shows which slots to move."};
}

Verdict FindLargeKey(const Suspect& node) {
  constexpr int64_t kLargeBytes = 8 << 20, kHugeBytes = 32 << 20;
  const MemoryProfile& memory = node.activity.memory;
  if (!node.is_primary() || memory.largest.empty()) return std::nullopt;
  const LargeKey& key = memory.largest.front();
  if (key.bytes < std::clamp(memory.Total().bytes / 10, kLargeBytes, kHugeBytes)) return std::nullopt;
  return Evidence{key.bytes, fmt::format("has {} in {}", BytesText(key.bytes), Naming(Printable(key.type), key.name)),
                  "Reading or moving it as a whole delays other clients. Trim it, or split it into several keys."};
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
                  "If they are not meant to stay, write them with a TTL, and EXPIRE or UNLINK the old ones."};
}

// A cache that evicts all the time, or at regular times, is healthy.
Verdict FindEvictionBurst(const Suspect& node) {
  constexpr int64_t kPeakMin = 1000, kBusyStepsMax = kMinuteS / LastHour::kStepS;
  const LastHour& history = node.activity.history;
  const int64_t peak = history.Max(LastHour::kEvictions, kRecentS);
  // The last 5 minutes are compared with the time before, unless that is shorter.
  constexpr int64_t kRecentSteps = kRecentS / LastHour::kStepS;
  const int64_t steps = std::ssize(history.steps) - (std::ssize(history.steps) >= 2 * kRecentSteps ? kRecentSteps : 0);
  const int64_t busy_steps =
      std::count_if(history.steps.begin(), history.steps.begin() + steps,
                    [peak](const LastHour::Step& step) { return step[LastHour::kEvictions] >= peak / 5; });
  if (peak < kPeakMin || busy_steps > kBusyStepsMax || 3 * busy_steps > steps) return std::nullopt;
  const int64_t evicted = history.Sum(LastHour::kEvictions, kRecentS);
  return Evidence{evicted,
                  fmt::format("evicted {} in the last 5 minutes, far more than usual", Counted(evicted, "key")),
                  "Look for a new prefix or a large key in the memory report, or raise maxmemory."};
}

Verdict FindRefusedWrites(const Suspect& node) {
  const int64_t refused = node.activity.history.Sum(LastHour::kRefusedWrites, kRecentS);
  if (refused == 0) return std::nullopt;
  return Evidence{
      refused, fmt::format("refused {} in the last 5 minutes", Counted(refused, "write")),
      "See INFO errorstats. OOM needs memory or eviction, MISCONF a working disk, and NOREPLICAS a replica."};
}

Verdict FindRefusedConnections(const Suspect& node) {
  const int64_t refused = node.activity.history.Sum(LastHour::kRefusedConnections, kRecentS);
  if (refused == 0) return std::nullopt;
  return Evidence{refused, fmt::format("refused {} in the last 5 minutes", Counted(refused, "connection")),
                  "Look for a program that leaks connections (CLIENT LIST), or raise maxclients."};
}

Verdict FindAbandonedCopy(const Suspect& node) {
  constexpr int64_t kIdleSMin = 5;
  const int64_t idle_s = node.activity.read_only_idle_s;
  if (!node.is_primary() || idle_s < kIdleSMin) return std::nullopt;
  return Evidence{idle_s, fmt::format("is read-only for a copy that stopped {} s ago", CountText(idle_s)),
                  "Start the copy again, or end it with tessera-cluster cut-over --abandon."};
}

struct Rule {
  const char* kind;
  Verdict (*find)(const Suspect& node);
};

constexpr Rule kRules[] = {{"Failing disk", FindFailingTieringDisk},
                           {"Damaged values", FindDamagedValues},
                           {"Full disk", FindFullTieringDisk},
                           {"Full memory", FindMemoryFullOfKeys},
                           {"Small replica", FindSmallReplica},
                           {"Refused writes", FindRefusedWrites},
                           {"Refused connections", FindRefusedConnections},
                           {"Unfinished copy", FindAbandonedCopy},
                           {"Stalls", FindStalls},
                           {"Slow command", FindSlowCommand},
                           {"Slow disk", FindSlowDisk},
                           {"Slow client", FindUnreadReplies},
                           {"Sudden evictions", FindEvictionBurst},
                           {"Possible leak", FindLeak},
                           {"Large key", FindLargeKey},
                           {"Hot key", FindHotKey},
                           {"Hot shard", FindHotShard}};

}  // namespace

std::vector<Finding> FindCauses(const Survey& survey) {
  std::vector<Finding> findings;
  const ShardLoad all_shards = LoadOfShards(survey);
  for (const Rule& rule : kRules) {
    Finding worst;
    int64_t nodes = 0, weight = -1;
    for (const Member& member : survey.members) {
      const Verdict evidence =
          member.report.activity != nullptr ? rule.find({all_shards, member, *member.report.activity}) : std::nullopt;
      if (!evidence) continue;
      ++nodes;
      if (evidence->weight > weight)
        worst = {rule.kind, fmt::format("{} {}.", NameOf(member), evidence->text), evidence->remedy};
      weight = std::max(weight, evidence->weight);
    }
    if (nodes > 1) worst.text += fmt::format(" Likewise {}.", Counted(nodes - 1, "other node"));
    if (nodes > 0) findings.push_back(std::move(worst));
  }
  return findings;
}

}  // namespace tessera::status
