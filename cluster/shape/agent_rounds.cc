// The agent's rounds: which nodes it queries, and what it does with their reports.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "cluster/shape/agent.h"
#include "cluster/shape/borrowing.h"
#include "cluster/shape/digest.h"

namespace tessera::cluster::shape {
namespace {

constexpr Millis kHurriedPauseMs = 20, kWorkingPauseMs = 100, kFormingPauseMs = 300, kQuietPauseMs = 1000;
// In a large cluster, the coordinator sends about 50 requests a second at most while the plan waits, and 1,000 while it
// works.
constexpr Millis kPausePerNodeMs = 20, kWorkingPausePerNodeMs = 1;
// A long synchronisation or migration is polled less often. That delays the next step by this fraction at most.
constexpr Millis kStallDivisor = 8;
// While the plan is done, it sends one request in this time.
constexpr Millis kRefreshPerNodeMs = 2000;
// A node's sizes are news once they have changed by this fraction of its capacity. Buffers make them vary all the time.
constexpr uint64_t kDataChangeDivisor = 32, kCapacityWithoutLimit = 512 << 20;
constexpr Millis kCallerKeptMs = 5000;
// A primary leaves its repair to the coordinator for this fraction of the node timeout, before it borrows a spare.
constexpr Millis kBorrowDelayDivisor = 2;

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

bool AllHaveReports(const std::map<NodeId, Answer>& answers) {
  return std::ranges::all_of(answers, [](const auto& entry) { return entry.second.report.has_value(); });
}

}  // namespace

// One node of a cluster is enough to find the others, because gossip introduces them.
bool Agent::NeedsSeeds() const {
  if (Coordinator() != core_.self()) return false;
  return core_.Figures().slots_assigned != kSlotCount ||
         std::ranges::any_of(core_.nodes(), [](const auto& entry) { return IsDown(entry.second); });
}

uint64_t Agent::ViewDigest() const {
  uint64_t digest = 0;
  for (const NodeView* node : core_.all_nodes()) {
    if (node->is(kHandshake)) continue;
    const uint64_t duties = DigestOfId(node->primary) + 2 * static_cast<uint64_t>(node->slot_count) + IsDown(*node);
    digest += (DigestOfId(node->id) | 1) * (2 * duties + 1);
  }
  return digest;
}

Millis Agent::RefreshPause() const { return kRefreshPerNodeMs * static_cast<Millis>(core_.nodes().size()); }

// Whether this node queries all members. A forgotten node must call each of them, because they ignore gossip about it.
bool Agent::Surveys(Millis now) const {
  return Coordinator() == core_.self() || is_forgotten_ || draining_ || awaits_reports_ || now < survey_until_ms_ ||
         HasLongUnclaimedSlots(now);
}

// Returns whether this node's report has changed.
bool Agent::UpdateAnnounced(Report own) {
  own.time_ms = 0;
  const uint64_t scale = own.capacity_bytes != 0 ? own.capacity_bytes : std::max(own.data_bytes, kCapacityWithoutLimit);
  const bool has_same_kind_of_limit = (own.capacity_bytes == 0) == (announced_.capacity_bytes == 0);
  for (const auto bytes : {&Report::data_bytes, &Report::capacity_bytes}) {
    const uint64_t change = std::max(own.*bytes, announced_.*bytes) - std::min(own.*bytes, announced_.*bytes);
    if (has_same_kind_of_limit && change < scale / kDataChangeDivisor) own.*bytes = announced_.*bytes;
  }
  return std::exchange(announced_, own) != own;
}

std::vector<Address> Agent::BeginSurvey(const Local& local) {
  // After a failed request, that node may have missed the news.
  is_routine_ = !UpdateAnnounced(OwnReport(local)) && !hurried_ && !draining_ && has_survey_ &&
                plan_.state == State::kDone && AllHaveReports(answers_);
  is_idle_ = is_routine_ && !others_have_news_ && !owes_verdict_ && !seeds_ && callers_.empty() &&
             local.now < refresh_ms_ && ViewDigest() == planned_view_;
  if (is_idle_) return {};
  refresh_ms_ = local.now + RefreshPause();
  std::vector<Address> targets = seeds_ ? seeds_->addresses : std::vector<Address>();
  for (const auto& [id, node] : core_.nodes())
    if (!node.is(kMyself | kHandshake | kNoAddress) && !IsDown(node)) targets.push_back(AddressOf(node));
  return targets;
}

std::vector<Address> Agent::BeginRelayedRound(const Local& local) {
  const Report own = OwnReport(local);
  const uint64_t view = ViewDigest();
  has_news_ |= UpdateAnnounced(own);
  is_routine_ = !has_news_ && local.now < refresh_ms_ && relay_.Covers(own) &&
                (relay_.verdict().state != State::kDone || relay_.verdict().view == view);
  const bool calls = !is_routine_ || relay_.LacksPlaces() || !AllHaveReports(answers_);
  is_idle_ = !calls && !hurried_ && !has_survey_ && callers_.empty() && plan_.state == State::kDone &&
             view == planned_view_ && relay_.verdict().state == State::kDone;
  const NodeView& coordinator = *core_.Find(own.coordinator.view());
  if (!calls || coordinator.is(kNoAddress)) return {};
  return {AddressOf(coordinator)};
}

bool Agent::ShardHasUnreachableNode() const {
  return std::ranges::any_of(core_.all_nodes(), [this](const NodeView* node) {
    return IsDown(*node) && node->shard_id == core_.me().shard_id;
  });
}

// Whether this primary would accept writes if it reached all of its replicas.
bool Agent::LacksReplicas(const Local& local) const {
  if (core_.me().slot_count == 0 || !core_.ok() || !ShardHasUnreachableNode()) return false;
  const auto reached = std::ranges::count_if(
      core_.all_nodes(), [this](const NodeView* node) { return node->primary == core_.self() && !IsDown(*node); });
  return reached < local.durability.min_replicas_to_write || (core_.in_sync().on && !core_.in_sync().may_write);
}

// Returns the further nodes that this round must query.
std::vector<Address> Agent::BeginBorrowing(const Local& local) {
  std::vector<NodeId> ids;
  if (PlacesReplicas() && LacksReplicas(local)) ids = NodesToQueryForSpares(Observe(local));
  could_borrow_since_ms_ = ids.empty() ? std::nullopt : std::optional(could_borrow_since_ms_.value_or(local.now));
  borrows_ =
      !ids.empty() && local.now - *could_borrow_since_ms_ >= core_.options().node_timeout_ms / kBorrowDelayDivisor;
  if (!borrows_) return {};
  std::vector<Address> targets;
  for (const NodeId& id : ids)
    if (const NodeView& node = *core_.Find(id.view()); !node.is(kNoAddress)) targets.push_back(AddressOf(node));
  return targets;
}

std::vector<Address> Agent::BeginRound(const Local& local, std::optional<Seeds> seeds) {
  std::erase_if(callers_, [&local](const auto& entry) { return local.now - entry.second > kCallerKeptMs; });
  shape_of_round_ = declaration().shape;
  seeds_ = std::move(seeds);
  is_survey_ = Surveys(local.now);
  const std::vector<Address> members = is_survey_ ? BeginSurvey(local) : BeginRelayedRound(local);
  hurried_ = others_have_news_ = owes_verdict_ = owes_withdrawal_ = false;
  std::set<Address> targets(members.begin(), members.end());
  for (const auto& [address, called_ms] : callers_) targets.insert(address);
  for (const Address& address : BeginBorrowing(local)) targets.insert(address);
  return {targets.begin(), targets.end()};
}

Request Agent::MakeRequest() const {
  const bool has_verdict = Coordinator() == core_.self() && verdict_declaration_ == declaration();
  return {.sender = core_.self(),
          .address = AddressOf(core_.me()),
          .declaration = declaration(),
          .step = {},
          .routine = is_routine_,
          .wants_places = !is_survey_ && relay_.LacksPlaces(),
          .verdict = has_verdict ? verdict_ : Verdict()};
}

// A member needs no proof at its own address. So the join secret can be introduced and changed one node at a time.
void Agent::KeepReports(const std::vector<Answer>& answers) {
  std::map<Address, const Answer*> by_address;
  for (const Answer& answer : answers) by_address[answer.address] = &answer;
  answers_.clear();
  has_survey_ = is_survey_;
  awaits_reports_ &= !is_survey_;
  is_forgotten_ = false;
  const NodeId coordinator = Coordinator();
  for (const auto& [id, node] : core_.nodes()) {
    const auto found = by_address.find(AddressOf(node));
    if (node.is(kMyself | kHandshake) || found == by_address.end()) continue;
    Answer& answer = answers_[id] = *found->second;
    if (!answer.report) continue;
    if (answer.report->id != id) {
      answer.problem = "another node answers at its address";
    } else if (!answer.report->knows_requester) {
      answer.problem = "it has not admitted this node";
      is_forgotten_ = was_member_;
    } else {
      callers_.erase(answer.address);
      owes_verdict_ |= answer.report->awaits_verdict;
      if (id == coordinator) relay_.OnCoordinatorsReport(*answer.report);
      Merge(answer.report->declaration);
      if (answer.report->kept > saved_.kept) saved_.kept = answer.report->kept;
      if (answer.report->declaration.shape.shards != 0) continue;
      answer.problem = "it has no declared shape";
    }
    answer.report.reset();
  }
}

Observation Agent::Observe(const Local& local) const {
  Observation observation = {
      .observer = core_.self(),
      .members = {},
      .seeds_problem = seeds_problem_,
      .has_join_secret = local.has_join_secret,
      .groups = saved_.kept.groups,
      .voters_change = (core_.options().spreads_voters || core_.options().all_vote) && core_.VotersAreChanging(),
      .has_majority = HasMajority(core_),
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
    member.listed = IsListedVoter(node);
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

Plan Agent::CurrentPlan(const Observation& observation) const {
  if (has_survey_) return MakePlan(observation, declaration());
  const Report& own = *std::ranges::find(observation.members, core_.self(), &Member::id)->report;
  const auto answer = answers_.find(own.coordinator);
  return RelayPlan(observation, declaration(), relay_.verdict(), relay_.IsCurrent(own, ViewDigest()),
                   answer != answers_.end() ? answer->second.problem : "");
}

void Agent::UpdateOwnRole(const Observation& observation) {
  const auto own = std::ranges::find(observation.members, core_.self(), &Member::id);
  if (!has_survey_ && !relay_.Covers(*own->report)) return;
  own_role_ = plan_.roles[static_cast<size_t>(own - observation.members.begin())];
  was_member_ |= !own->report->idle() || plan_.state == State::kDone;
}

void Agent::UpdateVerdict(const Observation& observation) {
  Verdict verdict;
  places_.clear();
  if (has_survey_ && Coordinator() == core_.self()) {
    for (size_t i = 0; i < observation.members.size(); ++i) {
      const Member& member = observation.members[i];
      if (!member.report) continue;
      places_.push_back({member.id, member.report->zone, member.report->host});
      if (plan_.roles[i] == Role::kJoining) verdict.joining.push_back(member.id);
      if (member.report->draining) verdict.draining.push_back(member.id);
    }
    verdict.state = plan_.state;
    verdict.detail = plan_.detail;
    verdict.view = planned_view_;
    verdict.places = DigestOf(places_);
    verdict.all_colocate = all_colocate_;
    verdict.kept = saved_.kept;
  }
  // Only `done` needs a round of its own. In the other states, the next round queries all nodes anyway.
  owes_verdict_ = (owes_verdict_ || verdict != verdict_) && verdict.state == State::kDone;
  verdict_ = std::move(verdict);
  verdict_declaration_ = declaration();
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
  if (!is_idle_) KeepReports(answers);
  is_borrowed_ = is_borrowed_ && core_.me().is(kReplica) && ShardHasUnreachableNode();
  if (!active()) return {};
  if (core_.me().is(kPrimary)) next_failover_ms_ = failovers_tried_ = 0;
  if (!IsElectable(local)) {
    electable_since_ms_ = 0;
  } else if (electable_since_ms_ == 0) {
    electable_since_ms_ = local.now;
  }
  if (core_.Unclaimed().none()) all_claimed_ms_ = local.now;
  if (is_idle_ && !HasLongUnclaimedSlots(local.now)) return {};
  seeds_problem_ = FindSeedsProblem(answers, OwnReport(local));
  Admit(local, answers, effects);
  if (local.replaces_lost_shards && PlacesReplicas()) GiveUpLostShard(local, effects);
  ForgetReplaced(local, effects);
  ForgetLostReplica(local, effects);
  ForgetLostVoters(local, effects);
  ReleaseUnclaimedSlots(local, effects);
  RememberNames();

  const Observation observation = Observe(local);
  UpdateGroups(local.now, observation);
  const Plan before = std::exchange(plan_, CurrentPlan(observation));
  planned_view_ = ViewDigest();
  if (!plan_.steps.empty() || plan_.detail != before.detail) progress_ms_ = local.now;
  stalled_for_ms_ = local.now - progress_ms_;
  if (!plan_.steps.empty() && !failure_.empty()) plan_.detail += fmt::format(" (the last step failed: {})", failure_);
  UpdateOwnRole(observation);
  const bool coordinates = has_survey_ && Coordinator() == core_.self();
  hurried_ |= has_survey_ != Surveys(local.now);
  if (coordinates) OnReportToCoordinator(local.now);
  if (coordinates && (plan_.state == State::kDone || !plan_.steps.empty()))
    saved_.declaration.version = std::max(declaration().version, kConfirmedVersion);
  UpdateVerdict(observation);
  if (coordinates) LogChange(before, plan_, effects);
  if (!coordinates || plan_.steps.empty()) {
    failure_.clear();
    return borrows_ && LacksReplicas(local) ? MakeOrders(BorrowSpares(observation)) : std::vector<Order>();
  }
  // A report from before the declaration may lack an option that was set in preparation for it.
  return declaration().shape == shape_of_round_ ? MakeOrders(plan_.steps) : std::vector<Order>();
}

std::vector<Order> Agent::MakeOrders(const std::vector<Step>& steps) const {
  Request request = MakeRequest();
  request.verdict = {};
  std::vector<Order> orders;
  for (const Step& step : steps) {
    orders.push_back({AddressOf(*core_.Find(step.node.view())), request});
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
  if (hurried_ || owes_verdict_) return kHurriedPauseMs;
  const auto nodes = static_cast<Millis>(core_.nodes().size());
  const Millis quiet_ms = std::max(kQuietPauseMs, kPausePerNodeMs * nodes);
  if (!failure_.empty()) return quiet_ms;
  if (plan_.state == State::kWorking && Coordinator() == core_.self())
    return std::clamp(stalled_for_ms_ / kStallDivisor, std::max(kWorkingPauseMs, kWorkingPausePerNodeMs * nodes),
                      quiet_ms);
  return plan_.state == State::kForming || draining_ ? kFormingPauseMs : quiet_ms;
}

}  // namespace tessera::cluster::shape
