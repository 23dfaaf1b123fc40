#include "server/status/overview.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <utility>

#include "cluster/base/types.h"
#include "cluster/membership/quorum.h"
#include "server/status/colocation.h"
#include "server/status/units.h"

namespace tessera::status {
namespace {

using Role = Member::Role;
using Health = Member::Health;

constexpr int64_t kLagWarningBytes = 16 << 20;
constexpr int64_t kSlowDiskMs = 1000;
constexpr int kMemoryWarningPercent = 90;
constexpr size_t kNoticesMax = 20, kIdCharacters = 8;

uint64_t Amount(int64_t number) { return static_cast<uint64_t>(std::max<int64_t>(number, 0)); }

std::string CountIfKnown(std::optional<int64_t> count) { return count ? CountText(Amount(*count)) : ""; }

std::vector<SlotRange> RangesOf(const std::set<int>& slots) {
  std::vector<SlotRange> ranges;
  for (const int slot : slots) {
    if (ranges.empty() || ranges.back().last != slot - 1) ranges.push_back({slot, slot});
    ranges.back().last = slot;
  }
  return ranges;
}

uint64_t CountSlots(const std::vector<SlotRange>& ranges) {
  uint64_t count = 0;
  for (const SlotRange& range : ranges) count += Amount(range.size());
  return count;
}

std::string SlotsPhrase(const std::vector<SlotRange>& ranges) {
  return (CountSlots(ranges) == 1 ? "Slot " : "Slots ") + RangesText(ranges);
}

class Assessment {
 public:
  explicit Assessment(const Survey& survey) : survey_(survey) {
    for (const Member& member : survey.members) by_id_[member.id] = &member;
  }

  Overview Finish() && {
    overview_.has_slots = survey_.kind == Survey::Kind::kCluster;
    overview_.has_slots ? AddCluster() : AddReplicatedServer();
    CheckMajority();
    AddSurvival();
    AddMoves();
    AddPlan();
    AddAdvice();
    ProposeHashPrefix();
    AddTotals();
    for (const auto& [reason, count] : refusals_)
      Warn(fmt::format("No metrics from {}: {}", Counted(count, "node"), reason));
    AddConfigWarnings();
    AddDifference("users", &NodeReport::other_users);
    AddDifference("functions", &NodeReport::other_functions);
    AddDifference(DifferingOptions(), &NodeReport::other_options);
    overview_.findings = FindCauses(survey_);
    overview_.Conclude();
    return std::move(overview_);
  }

 private:
  using Members = std::vector<const Member*>;

  void Warn(std::string text) { overview_.notices.push_back({Severity::kWarning, std::move(text)}); }
  void Alert(std::string text) { overview_.notices.push_back({Severity::kProblem, std::move(text)}); }

  void AddCluster() {
    Members owners, others;
    std::map<std::string, Members> replicas;
    for (const Member& member : survey_.members) {
      const auto primary = by_id_.find(member.primary_id);
      const bool follows_owner = primary != by_id_.end() && !primary->second->slots.empty();
      (!member.slots.empty() ? owners : follows_owner ? replicas[member.primary_id] : others).push_back(&member);
    }
    std::ranges::sort(owners, {}, [](const Member* owner) { return owner->slots.front().first; });
    overview_.title = "Cluster of " + Counted(owners.size(), "shard");
    uint64_t assigned = 0;
    for (const Member* owner : owners) assigned += CountSlots(owner->slots);
    if (assigned < cluster::kSlotCount) Alert("No node serves " + Counted(cluster::kSlotCount - assigned, "slot"));
    for (const Member* owner : owners) {
      const std::string title = fmt::format("Shard {}", overview_.shards.size() + 1);
      const std::string slots =
          fmt::format("{}: {}", Counted(CountSlots(owner->slots), "slot"), RangesText(owner->slots));
      AddShard({title, owner->slots, slots}, title, owner, replicas[owner->id]);
    }
    if (!others.empty()) AddRows({.title = "Without slots"}, nullptr, others);
    if (const auto down =
            std::ranges::count_if(owners, [](const Member* owner) { return owner->report.cluster_is_down; }))
      Alert(fmt::format("Clients get CLUSTERDOWN from {}", Counted(Amount(down), "primary", "primaries")));
  }

  void AddReplicatedServer() {
    const Member* primary = nullptr;
    Members others;
    for (const Member& member : survey_.members) {
      // A group lists a replaced primary as one until it returns.
      const bool is_better = member.role == Role::kPrimary && (primary == nullptr || IsDown(*primary));
      if (const Member* other = is_better ? std::exchange(primary, &member) : &member) others.push_back(other);
    }
    const bool is_group = survey_.kind == Survey::Kind::kGroup;
    overview_.title = is_group         ? "Failover group " + survey_.group_name
                      : others.empty() ? "Single server"
                                       : "Primary with replicas";
    if (primary != nullptr && primary->report.is_proxy_port) return AddProxyPort(*primary);
    if (primary != nullptr) return AddShard({}, is_group ? "The group" : "The server", primary, others);
    Alert("The group has no primary");
    AddRows({}, nullptr, others);
  }

  // The port does not list the nodes, and they may be out of reach from here.
  void AddProxyPort(const Member& port) {
    overview_.title = "Cluster behind proxy-port";
    constexpr std::string_view kAdvice = "For details, run status on a data port";
    if (const int64_t shards = port.report.unreachable_shards)
      Alert(fmt::format("The port cannot reach {}. {}", Counted(Amount(shards), "shard"), kAdvice));
    if (const int64_t shards = port.report.refusing_shards)
      Alert(fmt::format("Clients get errors from {}. {}", Counted(Amount(shards), "shard"), kAdvice));
    AddRows({}, &port, {});
  }

  void AddShard(ShardRows shard, const std::string& subject, const Member* primary, const Members& others) {
    // Without a bus, a failed request is all the evidence there is.
    shard.served = !IsDown(*primary) && !(survey_.kind == Survey::Kind::kServer && IsUnreachable(*primary));
    if (!shard.served) Alert(fmt::format("{} is down: its primary {} does not respond", subject, NameOf(*primary)));
    const auto may_take_over = [](const Member* other) { return other->role == Role::kReplica && !IsDown(*other); };
    if (!shard.served && survey_.kind == Survey::Kind::kCluster && std::ranges::any_of(others, may_take_over))
      Warn(
          fmt::format("{} may wait for its primary. CLUSTER FAILOVER FORCE on a replica ends that, and loses the "
                      "writes that it lacks",
                      subject));
    if (primary->report.refuses_writes)
      Alert(subject + " refuses writes: its primary lacks a majority or in-sync replicas");
    std::set<std::string> zones = {primary->report.zone};
    size_t copies = 1, electable = 0;
    shards_.push_back({primary});
    for (const Member* other : others) {
      if (other->role != Role::kReplica) continue;
      shards_.back().replicas.push_back(other);
      if (IsDown(*other)) continue;
      ++copies;
      electable += other->is_electable ? 1 : 0;
      zones.insert(other->report.zone);
    }
    const bool knows_replicas = survey_.kind != Survey::Kind::kServer || primary->report.lists_replicas;
    if (copies == 1 && knows_replicas)
      Warn(subject + " has no replica");
    else if (copies > 1 && zones.size() == 1 && !zones.begin()->empty())
      Warn(fmt::format("{} has {} copies in one zone, {}", subject, copies == 2 ? "both" : "all", *zones.begin()));
    if (copies > 1 && electable == 0) Warn(subject + " has no replica that may be elected");
    expects_failover_ |= electable > 0 && survey_.kind != Survey::Kind::kServer;
    AddRows(std::move(shard), primary, others);
  }

  // A primary is a voter, so a failover needs a majority without it.
  void CheckMajority() {
    int64_t voters = 0, reachable = 0;
    for (const Member& member : survey_.members) {
      voters += member.slots.empty() ? 0 : 1;
      reachable += member.slots.empty() || IsDown(member) ? 0 : 1;
    }
    const auto lists_voters = [](const Member& member) {
      return member.role == Role::kPrimary && member.report.voters > 0;
    };
    if (const auto primary = std::ranges::find_if(survey_.members, lists_voters); primary != survey_.members.end()) {
      voters = primary->report.voters;
      reachable = primary->report.reachable_voters;
    }
    const cluster::Tally remaining = {.agreeing = static_cast<int>(reachable) - 1, .voters = static_cast<int>(voters)};
    if (!expects_failover_ || voters == 0 || remaining.reached()) return;
    Warn(fmt::format("If a primary fails, no replica can be elected: {} of {} would remain, which is no majority",
                     std::max<int64_t>(reachable - 1, 0), Counted(Amount(voters), "voter")));
  }

  void AddSurvival() {
    if (survey_.kind == Survey::Kind::kServer) return;
    Survival survival = AssessSurvival(Topology(survey_, shards_));
    overview_.outlooks = std::move(survival.outlooks);
    // They come first, because the warnings about single nodes can fill the list.
    auto at = overview_.notices.begin();
    for (std::string& text : survival.warnings)
      at = overview_.notices.insert(at, {Severity::kWarning, std::move(text)}) + 1;
  }

  // The nodes usually share their configuration.
  void AddConfigWarnings() {
    std::map<std::string, Members> nodes;
    for (const Member& member : survey_.members)
      for (const std::string& warning : member.report.config_warnings) nodes[warning].push_back(&member);
    for (const auto& [warning, members] : nodes)
      Warn(fmt::format("Configuration of {}: {}",
                       members.size() == 1 ? NameOf(*members[0]) : Counted(members.size(), "node"), warning));
  }

  // The nodes that differ from the most others are the odd ones, unless that is true of all.
  void AddDifference(const std::string& subject, int64_t NodeReport::* count) {
    int64_t most = 0;
    Members odd, differing;
    for (const Member& member : survey_.members) {
      if (member.report.*count > 0) differing.push_back(&member);
      most = std::max(most, member.report.*count);
    }
    if (most == 0) return;
    std::ranges::copy_if(differing, std::back_inserter(odd),
                         [&](const Member* one) { return one->report.*count == most; });
    if (odd.size() == differing.size()) return Warn("The nodes differ in their " + subject);
    std::vector<std::string> names;
    for (const Member* member : odd) names.push_back(NameOf(*member));
    Warn(fmt::format("The nodes differ in their {}: see {}", subject, ListText(names, "and")));
  }

  std::string DifferingOptions() const {
    std::map<std::string, std::set<std::string>> values;
    for (const Member& member : survey_.members)
      for (const std::string& option :
           member.role == Role::kWitness ? std::vector<std::string>() : member.report.uniform_options)
        values[option.substr(0, option.find('='))].insert(option);
    std::string names;
    for (const auto& [name, seen] : values)
      if (seen.size() > 1) names += (names.empty() ? "" : ", ") + name;
    return names.empty() ? "shared options" : names;
  }

  void AddRows(ShardRows shard, const Member* primary, Members others) {
    std::ranges::sort(others, {}, [](const Member* member) { return std::pair(member->role, NameOf(*member)); });
    if (primary != nullptr) others.insert(others.begin(), primary);
    for (const Member* member : others) {
      NodeRow& row = shard.nodes.emplace_back(RowOf(*member, primary));
      if (member == primary && !shard.served) {
        row.state = "down";
        row.severity = Severity::kProblem;
      } else if (member == primary && !member->report.client_errors.empty()) {
        Alert(row.name + " " + member->report.client_errors);
        row.state = "refusing";
        row.severity = Severity::kProblem;
      } else if (member == primary && member->report.is_silent) {
        Alert(fmt::format("{} does not reply: {}. Look for a script, CLIENT PAUSE or a stalled host", row.name,
                          member->report.failure));
        row.state = "no reply";
        row.severity = Severity::kProblem;
      } else if (!member->report.cut_off.empty()) {
        Alert(fmt::format("{} is not ready: {}", row.name, member->report.cut_off));
        row.state = "cut off";
        row.severity = Severity::kProblem;
      } else {
        Judge(*member, primary, row);
      }
    }
    overview_.shards.push_back(std::move(shard));
  }

  std::string RoleOf(const Member& member) const {
    constexpr std::string_view kNames[] = {"primary", "replica", "witness", "joining"};
    std::string role(kNames[static_cast<size_t>(member.role)]);
    if (!survey_.plan) return role;
    const auto planned = survey_.plan->roles.find(member.id);
    if (planned == survey_.plan->roles.end() || planned->second == role || planned->second == "failed") return role;
    if (member.role == Role::kPrimary && member.slots.empty()) return planned->second;
    const bool predates_failover = planned->second == kNames[0] || planned->second == kNames[1];
    return predates_failover ? role : role + ", " + planned->second;
  }

  static std::optional<int64_t> LagOf(const Member& member, const Member* primary) {
    if (primary == nullptr || !HasReport(*primary) || !member.report.link_is_up) return std::nullopt;
    if (!primary->report.offset || !member.report.offset) return std::nullopt;
    return *primary->report.offset - *member.report.offset;
  }

  NodeRow RowOf(const Member& member, const Member* primary) const {
    const NodeReport& report = member.report;
    const bool has_id = survey_.kind != Survey::Kind::kServer;
    NodeRow row = {NameOf(member), has_id ? member.id.substr(0, kIdCharacters) : "", RoleOf(member), "up"};
    if (const std::optional<int64_t> lag = LagOf(member, primary)) row.lag = BytesText(Amount(*lag));
    if (!HasReport(member) || !member.is_queried) return row;
    row.zone = report.zone;
    if (report.memory) row.memory = BytesText(Amount(*report.memory));
    if (report.memory && report.memory_limit > 0) {
      const double share = static_cast<double>(*report.memory) / static_cast<double>(report.memory_limit);
      row.memory += " of " + BytesText(Amount(report.memory_limit));
      row.memory_percent = static_cast<int>(std::min(share, 1.0) * 100);
    }
    if (const auto& tiering = report.tiering)
      row.memory +=
          fmt::format(", disk {} of {}", BytesText(Amount(tiering->bytes)), BytesText(Amount(tiering->capacity)));
    row.keys = CountIfKnown(report.keys);
    row.requests = CountIfKnown(report.requests_per_s);
    row.clients = CountIfKnown(report.clients);
    row.version = report.version;
    return row;
  }

  void Judge(const Member& member, const Member* primary, NodeRow& row) {
    const NodeReport& report = member.report;
    const auto flag = [&](std::string state, const std::string& text) {
      Warn(row.name + " " + text);
      if (std::exchange(row.severity, Severity::kWarning) == Severity::kNone) row.state = std::move(state);
    };
    if (IsDown(member)) return flag("down", "is down");
    if (IsUnreachable(member)) return flag("no reply", "does not reply: " + report.failure);
    if (member.health == Health::kSuspected) flag("suspected", "does not respond on the cluster bus");
    if (report.refused) {
      ++refusals_[report.failure];
      return;
    }
    if (!report.unknown.empty()) Warn(fmt::format("{} does not report {}", row.name, fmt::join(report.unknown, ", ")));
    if (report.loading) flag("loading", "is loading its data");
    if (member.role == Role::kReplica && report.is_replica && !report.link_is_up)
      flag("not in sync", "is not in sync with its primary");
    if (LagOf(member, primary).value_or(0) > kLagWarningBytes) flag("lagging", "lags behind its primary by " + row.lag);
    if (report.disk_wait_ms >= kSlowDiskMs) {
      flag(report.disk_problem.empty() ? "slow disk" : "disk hangs",
           fmt::format("has been waiting for its disk for {} s", report.disk_wait_ms / 1000));
    } else if (report.disk_fails || !report.disk_problem.empty()) {
      flag("disk error", "cannot write to its disk");
    }
    const std::optional<TieringReport>& tiering = report.tiering;
    if (tiering && tiering->disk_fails()) flag("disk error", "cannot use its tiering-dir");
    if (tiering && tiering->damaged_records > 0) flag("damaged", "has damaged values on its disk");
    if (report.is_replica && report.fill.is_overfull()) flag("too small", "is too small for the data of its primary");
    // A cache is meant to be full. So is the memory of a node that can still move values to its disk.
    const bool has_disk_space = tiering && tiering->HasSpace(kMemoryWarningPercent);
    if (report.evicts || (has_disk_space && !report.fill.is_nearly_full())) return;
    if (tiering && !has_disk_space && !tiering->disk_fails())
      flag("nearly full", "has little or no space left for values on its disk");
    if (row.memory_percent.value_or(0) >= kMemoryWarningPercent)
      flag("nearly full", fmt::format("uses {}% of its maxmemory", *row.memory_percent));
  }

  std::string NameOfId(const std::string& id) const {
    const auto member = by_id_.find(id);
    return member == by_id_.end() ? id.substr(0, kIdCharacters) : NameOf(*member->second);
  }

  // Both ends report a move, unless one does not reply.
  void AddMoves() {
    using Ends = std::pair<std::string, std::string>;
    std::map<Ends, std::set<int>> atomic, open;
    for (const Member& member : survey_.members) {
      for (const auto& [slot, target] : member.report.migrating) open[{member.id, target}].insert(slot);
      for (const auto& [slot, source] : member.report.importing) open[{source, member.id}].insert(slot);
      for (const ReportedMigration& migration : member.report.migrations)
        for (const SlotRange& range : migration.slots)
          for (int slot = range.first; slot <= range.last; ++slot)
            atomic[{migration.source_id, migration.target_id}].insert(slot);
    }
    for (const auto& [moves, how] : {std::pair(&atomic, "atomically"), std::pair(&open, "key by key")}) {
      for (const auto& [ends, slots] : *moves) {
        const std::vector<SlotRange> ranges = RangesOf(slots);
        overview_.moves.push_back({ranges, fmt::format("{} from {} to {}, {}", SlotsPhrase(ranges),
                                                       NameOfId(ends.first), NameOfId(ends.second), how)});
      }
    }
  }

  void AddPlan() {
    if (!survey_.plan) return;
    const Plan& plan = *survey_.plan;
    overview_.shape = fmt::format("{} with {} each", Counted(Amount(plan.shards), "shard"),
                                  Counted(Amount(plan.replicas_per_shard), "replica"));
    overview_.plan = plan.detail.empty() ? plan.state : plan.state + ": " + plan.detail;
    if (plan.state == "paused") Warn("The plan is paused, so the cluster does not repair itself");
    if (plan.state == "waiting") Warn("The plan is waiting: " + plan.detail);
    if (plan.state == "done" && !plan.detail.empty()) Warn("The plan is done, but " + plan.detail);
  }

  void AddAdvice() {
    const Colocation plan = PlanColocation(survey_);
    if (plan.migrations.empty()) return;
    overview_.advice = fmt::format(
        "Moving {} would speed up {} requests/s that cross shards. Run: tessera-cluster colocate {}",
        Counted(plan.slots, "slot"), CountText(plan.requests_per_s), plan.migrations.front().target->address.Text());
  }

  void ProposeHashPrefix() {
    constexpr int64_t kScriptsMin = 100;
    const auto scripts_of = [](const Member& member) {
      return member.report.activity != nullptr ? member.report.activity->scripts_with_prefix : 0;
    };
    const auto busiest = std::ranges::max_element(survey_.members, {}, scripts_of);
    if (busiest == survey_.members.end() || scripts_of(*busiest) < kScriptsMin) return;
    const std::string& rule = busiest->report.activity->proposed_prefix;
    // The other advice ends with a command, so it stays last.
    overview_.advice = fmt::format(
        "Scripts run across shards, although their keys share a prefix. To keep them in one slot, put a hash tag into "
        "the prefix, or copy the data into a new cluster with cluster-hash-prefixes{}.{}{}",
        rule.empty() ? "" : fmt::format(" '{}'", Printable(rule)), overview_.advice.empty() ? "" : " ",
        overview_.advice);
  }

  void AddTotals() {
    uint64_t up = 0, keys = 0, memory = 0, saved = 0, requests = 0;
    bool complete = true;
    for (const Member& member : survey_.members) {
      up += IsDown(member) || IsUnreachable(member) ? 0 : 1;
      const bool has_counts = member.report.keys && member.report.memory && member.report.requests_per_s;
      complete &= HasReport(member) && (has_counts || !member.is_queried);
      if (member.role == Role::kPrimary) keys += Amount(member.report.keys.value_or(0));
      memory += Amount(member.report.memory.value_or(0));
      saved += Amount(member.report.saved_memory);
      // Another server's count includes the writes that it replicates.
      if (!member.report.is_replica || member.report.activity != nullptr)
        requests += Amount(member.report.requests_per_s.value_or(0));
    }
    const std::string bound = complete ? "" : "at least ";
    overview_.totals = {{"Nodes up", fmt::format("{} of {}", up, survey_.members.size())},
                        {"Keys", bound + CountText(keys)},
                        {"Memory", bound + BytesText(memory)},
                        {"Requests/s", bound + CountText(requests)}};
    if (saved != 0) overview_.totals.push_back({"Saved by compression", bound + BytesText(saved)});
    AddTieringTotals(bound);
  }

  void AddTieringTotals(const std::string& bound) {
    uint64_t values = 0, bytes = 0, capacity = 0;
    for (const Member& member : survey_.members) {
      const TieringReport tiering = member.report.tiering.value_or(TieringReport());
      if (member.role == Role::kPrimary) values += Amount(tiering.values);
      bytes += Amount(tiering.bytes);
      capacity += Amount(tiering.capacity);
    }
    if (bytes == 0 && capacity == 0) return;
    overview_.totals.push_back({"Values on disk", bound + CountText(values)});
    overview_.totals.push_back({"Disk", fmt::format("{}{} of {}", bound, BytesText(bytes), BytesText(capacity))});
  }

  const Survey& survey_;
  std::map<std::string, const Member*> by_id_;
  std::vector<ShardMembers> shards_;
  std::map<std::string, uint64_t> refusals_;  // how many nodes gave each reply
  bool expects_failover_ = false;             // some shard has a replica that may be elected
  Overview overview_;
};

}  // namespace

void Overview::Conclude() {
  const auto is_problem = [](const Notice& notice) { return notice.severity == Severity::kProblem; };
  const auto warnings = std::stable_partition(notices.begin(), notices.end(), is_problem);
  const int64_t serious_findings = std::ranges::count_if(findings, &Finding::is_problem);
  const int64_t problems = warnings - notices.begin() + serious_findings,
                others = std::ssize(findings) - serious_findings;
  std::vector<std::string> counts;
  if (problems > 0) counts.push_back(Counted(problems, "problem"));
  if (problems == 0 && !notices.empty()) counts.push_back(Counted(notices.size(), "warning"));
  if (others > 0) counts.push_back(Counted(others, "finding"));
  severity = problems > 0 ? Severity::kProblem : counts.empty() ? Severity::kNone : Severity::kWarning;
  verdict = counts.empty() ? "Healthy" : fmt::format("{}", fmt::join(counts, ", "));
  if (notices.size() <= kNoticesMax) return;
  notices[kNoticesMax - 1].text = fmt::format("{} more", notices.size() - kNoticesMax + 1);
  notices.resize(kNoticesMax);
}

Overview Assess(const Survey& survey) { return Assessment(survey).Finish(); }

}  // namespace tessera::status
