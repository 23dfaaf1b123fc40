// The agent's rounds: which nodes it queries, and what it does with their reports.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "cluster/shape/agent.h"

namespace tessera::cluster::shape {
namespace {

constexpr Millis kHurriedPauseMs = 20, kWorkingPauseMs = 100, kFormingPauseMs = 300, kQuietPauseMs = 1000;
// In a large cluster, each node sends about 50 requests a second at most while the plan waits.
constexpr Millis kPausePerNodeMs = 20;
// While the plan is done, it sends one request in this time.
constexpr Millis kRefreshPerNodeMs = 2000;
// A node's sizes are news once they have changed by this fraction of its capacity. Buffers make them vary all the time.
constexpr uint64_t kDataChangeDivisor = 32, kCapacityWithoutLimit = 512 << 20;
constexpr Millis kCallerKeptMs = 5000;

// Logs steps and lasting states, but not the short waits between steps.
void LogChange(const Plan& before, const Plan& plan, Effects& effects) {
  if (plan.state == before.state && plan.detail == before.detail) return;
  if (plan.state == State::kWorking && plan.steps.empty()) return;
  const std::string text =
      fmt::format("Cluster plan: {}{}{}", NameOf(plan.state), plan.detail.empty() ? "" : ", ", plan.detail);
  effects.emplace_back(Note{Severity::kNotice, text});
  for (const std::string& detail : plan.further_details)
    effects.emplace_back(Note{Severity::kNotice, fmt::format("Cluster plan: {}, {}", NameOf(plan.state), detail)});
}

}  // namespace

bool Agent::NeedsSeeds() const {
  return core_.Figures().slots_assigned != kSlotCount ||
         std::ranges::any_of(core_.nodes(), [](const auto& entry) { return IsDown(entry.second); });
}

// Returns whether this node's report has changed.
bool Agent::UpdateAnnounced(const Local& local) {
  Report own = OwnReport(local);
  own.time_ms = 0;
  const uint64_t scale = own.capacity_bytes != 0 ? own.capacity_bytes : std::max(own.data_bytes, kCapacityWithoutLimit);
  const bool has_same_kind_of_limit = (own.capacity_bytes == 0) == (announced_.capacity_bytes == 0);
  for (const auto bytes : {&Report::data_bytes, &Report::capacity_bytes}) {
    const uint64_t change = std::max(own.*bytes, announced_.*bytes) - std::min(own.*bytes, announced_.*bytes);
    if (has_same_kind_of_limit && change < scale / kDataChangeDivisor) own.*bytes = announced_.*bytes;
  }
  return std::exchange(announced_, own) != own;
}

std::vector<Address> Agent::BeginRound(const Local& local, std::optional<Seeds> seeds) {
  const Millis now = local.now;
  // After a failed request, that node may have missed the news.
  is_routine_ = !UpdateAnnounced(local) && !hurried_ && !draining_ && plan_.state == State::kDone &&
                std::ranges::all_of(answers_, [](const auto& entry) { return entry.second.report.has_value(); });
  keeps_reports_ = is_routine_ && !others_have_news_ && !seeds && callers_.empty() && now < refresh_ms_;
  hurried_ = others_have_news_ = false;
  shape_of_round_ = declaration().shape;
  seeds_ = std::move(seeds);
  if (keeps_reports_) return {};
  refresh_ms_ = now + kRefreshPerNodeMs * static_cast<Millis>(core_.nodes().size());
  std::set<Address> targets;
  if (seeds_) targets.insert(seeds_->addresses.begin(), seeds_->addresses.end());
  std::erase_if(callers_, [now](const auto& entry) { return now - entry.second > kCallerKeptMs; });
  for (const auto& [address, called_ms] : callers_) targets.insert(address);
  for (const auto& [id, node] : core_.nodes())
    if (!node.is(kMyself | kHandshake | kNoAddress) && !IsDown(node)) targets.insert(AddressOf(node));
  return {targets.begin(), targets.end()};
}

Request Agent::MakeRequest() const {
  return {.sender = core_.self(),
          .address = AddressOf(core_.me()),
          .declaration = declaration(),
          .step = {},
          .routine = is_routine_};
}

// A member needs no proof at its own address. So the join secret can be introduced and changed one node at a time.
void Agent::KeepReports(const std::vector<Answer>& answers) {
  std::map<Address, const Answer*> by_address;
  for (const Answer& answer : answers) by_address[answer.address] = &answer;
  answers_.clear();
  for (const auto& [id, node] : core_.nodes()) {
    const auto found = by_address.find(AddressOf(node));
    if (node.is(kMyself | kHandshake) || found == by_address.end()) continue;
    Answer& answer = answers_[id] = *found->second;
    if (!answer.report) continue;
    if (answer.report->id != id) {
      answer.problem = "another node answers at its address";
    } else if (!answer.report->knows_requester) {
      answer.problem = "it has not admitted this node";
    } else {
      Merge(answer.report->declaration);
      if (answer.report->kept > saved_.kept) saved_.kept = answer.report->kept;
      if (answer.report->declaration.shape.shards != 0) continue;
      answer.problem = "it has no declared shape";
    }
    answer.report.reset();
  }
}

Observation Agent::Observe(const Local& local) const {
  Observation observation = {.observer = core_.self(),
                             .members = {},
                             .seeds_problem = seeds_problem_,
                             .has_join_secret = local.has_join_secret,
                             .groups = saved_.kept.groups,
                             .unowned = UnownedSlots()};
  observation.members.reserve(core_.nodes().size());
  for (const auto& [id, node] : core_.nodes()) {
    if (node.is(kHandshake)) continue;
    Member& member = observation.members.emplace_back();
    Address address = AddressOf(node);
    if (!AnnouncedName(node).empty()) address.ip = AnnouncedName(node);
    member.id = id;
    member.label = address.ip.empty() || address.port == 0 ? id.str() : address.Text();
    member.primary = node.primary;
    member.shard = node.shard_id;
    member.slots = node.slot_count;
    if (!observation.groups.empty()) member.owned = node.slots;
    member.down = IsDown(node);
    member.replaced = IsReplaced(node);
    const auto found = answers_.find(id);
    if (node.is(kMyself)) {
      member.report = OwnReport(local);
    } else if (member.down || found == answers_.end()) {
      member.problem = member.down ? "it is down" : "it has not been contacted yet";
    } else {
      member.report = found->second.report;
      member.problem = found->second.problem;
    }
  }
  return observation;
}

void Agent::UpdateGroups(Millis now, const Observation& observation) {
  if (gathering_ && !core_.me().slots[gathering_->slot]) gathering_.reset();
  all_colocate_ = AllColocate(observation);
  if (!all_colocate_ || Coordinator() != core_.self() || !core_.ok()) {
    group_keeper_ = {};
    return;
  }
  colocation::Groups counted;
  for (const Member& member : observation.members)
    if (member.report)
      counted.insert(counted.end(), member.report->used_together.begin(), member.report->used_together.end());
  group_keeper_.Update(now, std::move(counted), saved_.kept);
  hurried_ |= saved_.kept.groups != observation.groups;
}

std::vector<Order> Agent::EndRound(const Local& local, const std::vector<Answer>& answers, Effects& effects) {
  if (!keeps_reports_) KeepReports(answers);
  if (!active()) return {};
  if (core_.me().is(kPrimary)) next_failover_ms_ = failovers_tried_ = 0;
  if (!IsElectable(local)) {
    electable_since_ms_ = 0;
  } else if (electable_since_ms_ == 0) {
    electable_since_ms_ = local.now;
  }
  seeds_problem_ = FindSeedsProblem(answers, OwnReport(local));
  Admit(local, answers, effects);
  if (local.replaces_lost_shards && PlacesReplicas()) GiveUpLostShard(local, effects);
  ForgetReplaced(local, effects);
  ForgetLostReplica(local, effects);
  ReleaseUnclaimedSlots(local, effects);
  RememberNames();

  const Observation observation = Observe(local);
  UpdateGroups(local.now, observation);
  const Plan before = std::exchange(plan_, MakePlan(observation, declaration()));
  if (!plan_.steps.empty() && !failure_.empty()) plan_.detail += fmt::format(" (the last step failed: {})", failure_);
  const auto& members = observation.members;
  own_role_ = plan_.roles[static_cast<size_t>(std::ranges::find(members, core_.self(), &Member::id) - members.begin())];
  const bool coordinates = Coordinator() == core_.self();
  if (coordinates) OnReportToCoordinator(local.now);
  if (coordinates && (plan_.state == State::kDone || !plan_.steps.empty()))
    saved_.declaration.version = std::max(declaration().version, kConfirmedVersion);
  if (coordinates) LogChange(before, plan_, effects);
  if (!coordinates || plan_.steps.empty()) {
    failure_.clear();
    return {};
  }
  // A report from before the declaration may lack an option that was set in preparation for it.
  if (declaration().shape != shape_of_round_) return {};
  std::vector<Order> orders;
  for (const Step& step : plan_.steps) {
    orders.push_back({AddressOf(*core_.Find(step.node.view())), MakeRequest()});
    orders.back().request.step = step;
  }
  return orders;
}

void Agent::OnOrdersAnswered(const std::vector<std::string>& errors) {
  failure_.clear();
  for (const std::string& error : errors) {
    if (failure_.empty()) failure_ = error;
    hurried_ |= error.empty();
  }
}

Millis Agent::RoundPause() const {
  if (hurried_) return kHurriedPauseMs;
  const Millis quiet_ms = std::max(kQuietPauseMs, kPausePerNodeMs * static_cast<Millis>(core_.nodes().size()));
  if (!failure_.empty()) return quiet_ms;
  if (plan_.state == State::kWorking && Coordinator() == core_.self()) return kWorkingPauseMs;
  return plan_.state == State::kForming || draining_ ? kFormingPauseMs : quiet_ms;
}

}  // namespace tessera::cluster::shape
