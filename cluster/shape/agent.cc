#include "cluster/shape/agent.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "cluster/membership/quorum.h"
#include "cluster/shape/layout.h"

namespace tessera::cluster::shape {
namespace {

constexpr Millis kHurriedPauseMs = 20, kWorkingPauseMs = 100, kFormingPauseMs = 300, kQuietPauseMs = 1000;
// In a large cluster, each node sends about 50 requests a second at most while the plan waits.
constexpr Millis kPausePerNodeMs = 20;
// While the plan is done, it sends one request in this time.
constexpr Millis kRefreshPerNodeMs = 2000;
// A node's sizes are news once they have changed by this fraction of its capacity. Buffers make them vary all the time.
constexpr uint64_t kDataChangeDivisor = 32, kCapacityWithoutLimit = 512 << 20;
constexpr Millis kStepValidMs = 5000;
// A manual failover that fails pauses writes for seconds. The retry interval doubles with each attempt, up to a limit.
constexpr Millis kFailoverRetryMs = 10'000;
constexpr int kFailoverRetryDoublings = 6;
// The same for a migration that joins a group. The cluster works without it, and a large slot may never fit.
constexpr Millis kGatheringRetryMs = 10'000;
constexpr int kGatheringRetryDoublings = 10;
constexpr Millis kCallerKeptMs = 5000;
constexpr size_t kCallersMax = 1000;
constexpr int kVotersForFailover = 3;

int64_t NextVersion(int64_t version, Millis unix_ms) {
  return std::max(unix_ms, std::clamp(version, kConfirmedVersion, INT64_MAX - 1) + 1);
}

// Unlike std::hash, this is the same on every platform. The sum of the digests identifies a set of nodes.
uint64_t DigestOf(const NodeId& id) {
  uint64_t digest = 0;
  for (const char digit : id.view().substr(0, 16))
    digest = digest << 4 | static_cast<uint64_t>(digit <= '9' ? digit - '0' : digit - 'a' + 10);
  return digest;
}

// `count` of the slots, from the end that touches `neighbour` if one does. That keeps the ranges few.
SlotSet PickSlots(const SlotSet& from, int count, const SlotSet& neighbour) {
  std::vector<size_t> slots;
  for (size_t slot = from._Find_first(); slot < from.size(); slot = from._Find_next(slot)) slots.push_back(slot);
  if (!slots.empty() && slots.back() + 1 < from.size() && neighbour[slots.back() + 1]) std::ranges::reverse(slots);
  slots.resize(std::min(slots.size(), static_cast<size_t>(std::max(count, 0))));
  SlotSet picked;
  for (const size_t slot : slots) picked.set(slot);
  return picked;
}

// Takes slots of groups only if the others are too few, and then splits at most one group.
SlotSet PickSlotsAround(const colocation::Groups& groups, const SlotSet& from, int count, const SlotSet& neighbour) {
  SlotSet picked = PickSlots(from & ~colocation::SlotsOf(groups), count, neighbour);
  int missing = count - static_cast<int>(picked.count());
  for (const colocation::Group& group : groups) {
    for (const Slot slot : group.slots) {
      if (missing <= 0 || !from[slot]) continue;
      picked.set(slot);
      --missing;
    }
  }
  return picked;
}

// Logs steps and lasting states, but not the short waits between steps.
void LogChange(const Plan& before, const Plan& plan, Effects& effects) {
  if (plan.state == before.state && plan.detail == before.detail) return;
  if (plan.state == State::kWorking && plan.step.kind == Step::Kind::kNone) return;
  const std::string text =
      fmt::format("Cluster plan: {}{}{}", NameOf(plan.state), plan.detail.empty() ? "" : ", ", plan.detail);
  effects.emplace_back(Note{Severity::kNotice, text});
}

}  // namespace

Agent::Agent(Core& core, const std::optional<SavedState>& saved, Shape configured, Millis unix_ms)
    : core_(core), saved_(saved.value_or(SavedState())) {
  const bool is_new = core.nodes().size() == 1 && core.me().slot_count == 0;
  if (!saved || (is_new && declaration().version == kUnsharedVersion)) {
    // An existing cluster adopts the shape. A new node must not impose its own.
    saved_.declaration.shape = configured;
    saved_.declaration.version = is_new || configured.shards == 0 ? kUnsharedVersion : kAdoptedVersion;
  } else if (configured != saved->configured && configured != saved->rewritten) {
    Declare(configured, unix_ms);
  }
  saved_.configured = saved_.rewritten = configured;
}

// An idle node may stop at any time, so it must not be a voter, unless the shape has too few voters without it.
bool Agent::Abstains() const {
  const NodeView& me = core_.me();
  return active() && me.is(kPrimary) && me.slot_count == 0 &&
         (draining_ || declaration().shape.nodes() >= kVotersForFailover);
}

// ---- commands ----

void Agent::Declare(Shape shape, Millis unix_ms) {
  if (shape == declaration().shape) return;
  saved_.declaration.shape = shape;
  saved_.declaration.version = NextVersion(declaration().version, unix_ms);
  hurried_ = true;
}

void Agent::Pause(bool paused, Millis unix_ms) {
  saved_.declaration.paused = paused;
  saved_.declaration.pause_version = NextVersion(declaration().pause_version, unix_ms);
  hurried_ = true;
}

void Agent::Merge(const Declaration& other) {
  const Declaration before = declaration();
  saved_.declaration.Merge(other);
  hurried_ |= declaration() != before;
}

void Agent::OnReset() {
  saved_.declaration = {.shape = saved_.configured};
  saved_.names.clear();
  saved_.kept = {};
  answers_.clear();
  callers_.clear();
}

std::string Agent::Drain(const Local& local) {
  if (!active()) return "ERR CLUSTER DRAIN needs a declared shape: set cluster-shards";
  if (draining_) return {};
  Observation observation = Observe(local);
  Report& own = *std::ranges::find(observation.members, core_.self(), &Member::id)->report;
  if (!own.idle()) {
    for (const Member& member : observation.members)
      if (!member.report && (!member.down || member.slots > 0))
        return fmt::format("TRYAGAIN no report from {}: {}", member.label, member.problem);
    own.draining = true;
    if (const std::string refusal = DrainRefusal(observation, declaration().shape); !refusal.empty())
      return "ERR cannot drain this node: " + refusal;
  }
  draining_ = hurried_ = true;
  requests_while_draining_ = 0;
  return {};
}

bool Agent::Drained(const Local& local) const {
  const Report own = OwnReport(local);
  if (!own.draining || !own.idle() || !own.busy.empty() || Votes(core_.me())) return false;
  // The coordinator's second request shows that it has no step for this node under way.
  if (requests_while_draining_ < 2) return false;
  // All other nodes must know the slots' new owners, and none may still replicate from this node.
  return std::ranges::none_of(answers_, [&](const auto& entry) {
    const std::optional<Report>& report = entry.second.report;
    return report && (report->owners != own.owners || report->primary == own.id);
  });
}

Status Agent::CurrentStatus(const Local& local) const {
  Status status = {
      .state = NameOf(State::kOff), .detail = {}, .shape = declaration().shape, .coordinator = {}, .nodes = {}};
  if (!active()) return status;
  const Observation observation = Observe(local);
  const Plan plan = MakePlan(observation, declaration());
  status.state = NameOf(plan.state);
  status.detail = plan.detail;
  status.coordinator = Coordinator();
  // While steps are taken, the coordinator's reports are fresher than this node's.
  const auto& leader = std::ranges::find(observation.members, status.coordinator, &Member::id)->report;
  if (plan.state == State::kWorking && leader && !leader->activity.empty()) status.detail = leader->activity;
  for (size_t i = 0; i < observation.members.size(); ++i) {
    const Member& member = observation.members[i];
    status.nodes.push_back({member.id, member.label, member.report ? member.report->zone : "",
                            member.report ? member.report->host : "", NameOf(plan.roles[i])});
  }
  std::ranges::stable_sort(status.nodes, NaturallyBefore, &NodeStatus::name);
  return status;
}

State Agent::state() const {
  if (!active()) return State::kOff;
  return hurried_ && plan_.state == State::kDone ? State::kWorking : plan_.state;
}

std::string Agent::NotReadyReason() const {
  const NodeView& me = core_.me();
  if (!active() || me.is(kReplica) || me.slot_count > 0) return {};
  if (plan_.state == State::kForming) return "the cluster has not formed yet: " + plan_.detail;
  const bool admitted =
      std::ranges::any_of(answers_, [](const auto& entry) { return entry.second.report.has_value(); });
  if (!admitted || (own_role_ == Role::kJoining && plan_.state == State::kWorking))
    return "this node has no role yet: " + plan_.detail;
  return {};
}

// ---- reports ----

Address Agent::AddressOf(const NodeView& node) const {
  return {node.endpoint.ip, core_.options().tls_cluster ? node.endpoint.tls_port : node.endpoint.port};
}

NodeId Agent::Coordinator() const {
  return std::ranges::find_if(core_.nodes(),
                              [](const auto& entry) { return !IsDown(entry.second) && !entry.second.is(kHandshake); })
      ->first;
}

bool Agent::IsElectable(const Local& local) const {
  const NodeView& me = core_.me();
  if (local.now < next_failover_ms_) return false;
  return me.is(kReplica) && local.link_up && me.copy.state == CopyState::kCurrent && !me.copy.disk_fails &&
         (core_.in_sync().electable || !core_.in_sync().confirms);
}

Report Agent::OwnReport(const Local& local) const {
  const NodeView& me = core_.me();
  Report report;
  report.revision = kReportRevision;
  report.id = me.id;
  report.address = AddressOf(me);
  report.bus_port = me.endpoint.bus_port;
  report.name = AnnouncedName(me);
  report.zone = local.zone;
  report.host = local.host;
  report.declaration = declaration();
  report.time_ms = local.now;
  report.coordinator = Coordinator();
  report.assigned_slots = 0;
  for (const auto& [id, node] : core_.nodes()) {
    if (node.is(kHandshake)) continue;
    report.assigned_slots += node.slot_count;
    if (IsDown(node)) {
      report.unreachable.push_back(id);
    } else {
      report.members += DigestOf(id);
    }
    if (node.slot_count > 0) report.owners += DigestOf(id);
  }
  report.serves = core_.ok();
  report.replica = me.is(kReplica);
  report.primary = me.primary;
  report.slots = me.slot_count;
  report.synced = !report.replica || (local.link_up && me.copy.state == CopyState::kCurrent);
  report.electable = IsElectable(local);
  report.settled = electable_since_ms_ != 0 && local.now - electable_since_ms_ >= core_.options().node_timeout_ms;
  report.volunteers = !me.is(kNoFailover);
  report.accepts_writes = !core_.in_sync().on || core_.in_sync().may_write;
  report.draining = draining_;
  if (!local.busy.empty()) {
    report.busy = local.busy;
  } else if (core_.ManualFailoverInProgress()) {
    report.busy = "is in a manual failover";
  } else if (core_.ComparesWithReplicas()) {
    report.busy = kComparesWithReplicas;
  } else if (!report.replica && !core_.Marks().empty()) {
    report.busy = "has slots that are marked as migrating or importing";
  } else if (!report.replica && core_.InTransit().any()) {
    report.busy = "is handing slots over";
  }
  if (plan_.state == State::kWorking) report.activity = plan_.detail;
  report.data_bytes = local.data_bytes;
  report.capacity_bytes = local.capacity_bytes;
  const Durability& durability = report.durability = local.durability;
  report.min_replicas =
      std::min(std::max(durability.min_sync_replicas, durability.min_replicas_to_write), kReplicasMax);
  report.shard = me.shard_id;
  report.sync_eligible = local.sync_eligible;
  report.in_sync = core_.in_sync().electable;
  report.out_of_memory = local.out_of_memory;
  report.functions = local.functions;
  report.indexes = local.indexes;
  if (!local.has_join_secret) report.returned = FindReturnedNodes();
  report.colocates = local.colocates;
  report.max_imbalance_percent = local.max_imbalance_percent;
  report.defers_gathering = gathering_ && me.slots[gathering_->slot] && local.now < gathering_->retry_ms;
  if (local.colocates) report.used_together = local.used_together;
  report.kept = saved_.kept;
  return report;
}

void Agent::OnReportToCoordinator(Millis now) {
  last_report_ = {Coordinator(), now};
  if (draining_) requests_while_draining_ = std::min(requests_while_draining_ + 1, 2);
}

void Agent::NoteCaller(Millis now, const Request& request, const std::string& peer_ip) {
  if (!active() || IsMember(request.sender) || callers_.size() >= kCallersMax) return;
  const Address address = {request.address.ip.empty() ? peer_ip : request.address.ip, request.address.port};
  if (IsNumericAddress(address.ip)) hurried_ |= callers_.insert_or_assign(address, now).second;
}

Report Agent::Serve(const Local& local, const Request& request, const std::string& local_ip) {
  const bool known = IsMember(request.sender);
  if (known) Merge(request.declaration);
  others_have_news_ |= known && !request.routine;
  if (request.sender == Coordinator()) OnReportToCoordinator(local.now);
  Report report = OwnReport(local);
  report.knows_requester = known;
  if (report.address.ip.empty()) report.address.ip = local_ip;
  return report;
}

// ---- steps ----

Agent::Outcome Agent::ExportChosen(Millis now, const std::vector<Slot>& chosen) {
  const SlotSet& owned = core_.me().slots;
  Outcome outcome;
  for (const Slot slot : chosen) {
    if (slot >= kSlotCount || !owned[slot]) return {"ERR the node does not own the slots"};
    outcome.exports.set(slot);
  }
  const int failures = gathering_ && owned[gathering_->slot] ? gathering_->attempts : 0;
  gathering_ = {chosen.front(), failures + 1,
                now + (kGatheringRetryMs << std::min(failures, kGatheringRetryDoublings))};
  return outcome;
}

Agent::Outcome Agent::TakeStep(const Local& local, const Request& request, Effects& effects) {
  using Kind = Step::Kind;
  const Step& step = request.step;
  const Millis now = local.now;
  if (step.node != core_.self() || request.sender != Coordinator()) return {"ERR the sender is not the coordinator"};
  Merge(request.declaration);
  if (last_report_ != std::pair(request.sender, step.report_ms) || now - step.report_ms > kStepValidMs ||
      request.declaration != declaration() || !PlacesReplicas())
    return {"ERR the step is outdated"};
  if (!core_.ok() && core_.Figures().slots_assigned == kSlotCount) return {"ERR the cluster is down for the node"};
  if (const std::string busy = OwnReport(local).busy; !busy.empty()) return {"ERR the node " + busy};
  if (draining_ && core_.me().is(kPrimary) && core_.me().slot_count == 0 && step.kind != Kind::kForget)
    return {"ERR the node is drained"};
  if (step.kind == Kind::kReplicate || step.kind == Kind::kRelease) {
    if (local.loading) return {"ERR the node is loading data"};
    const NodeView* primary = core_.Find(core_.me().primary.view());
    if (primary != nullptr && primary->slot_count > 0 && !IsReachable(*primary))
      return {"ERR the node may have the only copy of its shard"};
  }
  last_report_ = {};
  const NodeView* other = core_.Find(step.other.view());
  Outcome outcome;
  switch (step.kind) {
    case Kind::kReplicate:
      return {core_.Replicate(now, step.other.view(), !local.has_keys, effects).text()};
    case Kind::kRelease:
      return {core_.ReplicateNobody(now, effects).text()};
    case Kind::kFailOver:
      next_failover_ms_ = now + (kFailoverRetryMs << std::min(failovers_tried_++, kFailoverRetryDoublings));
      return {core_.Failover(now, FailoverMode::kPlain, effects).text()};
    case Kind::kMigrate:
      if (other == nullptr || other == &core_.me() || !other->is(kPrimary)) return {"ERR the target is not a primary"};
      if (!step.chosen.empty()) return ExportChosen(now, step.chosen);
      outcome.exports = PickSlotsAround(local.colocates ? saved_.kept.groups : colocation::Groups(), core_.me().slots,
                                        step.slots, other->slots);
      return outcome;
    case Kind::kCopyFunctions:
      if (other == nullptr || other->slot_count == 0) return {"ERR the source of the functions has no slots"};
      outcome.functions_from = AddressOf(*other);
      return outcome;
    case Kind::kClaim: {
      if (!core_.me().is(kPrimary)) return {"ERR the node is not a primary"};
      SlotSet owned;
      for (const auto& [id, node] : core_.nodes()) owned |= node.slots;
      outcome.error = core_.AddSlots(now, PickSlots(~owned, step.slots, {}), effects).text();
      // A former owner that was forgotten may return, and its claim must lose against this one.
      if (std::string unused; outcome.error.empty()) outcome.error = core_.BumpEpoch(now, unused, effects).text();
      break;
    }
    case Kind::kForget:
      if (other != nullptr && (other->slot_count > 0 || !IsDown(*other))) return {"ERR the node is still needed"};
      outcome.error = core_.Forget(now, step.other.view(), effects).text();
      break;
    default:
      return {"ERR unknown step"};
  }
  core_.Announce(now, effects);
  return outcome;
}

// ---- rounds ----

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
                             .groups = saved_.kept.groups};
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

std::optional<Order> Agent::EndRound(const Local& local, const std::vector<Answer>& answers, Effects& effects) {
  if (!keeps_reports_) KeepReports(answers);
  if (!active()) return std::nullopt;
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
  if (plan_.step.kind != Step::Kind::kNone && !failure_.empty())
    plan_.detail += fmt::format(" (the last step failed: {})", failure_);
  const auto& members = observation.members;
  own_role_ = plan_.roles[static_cast<size_t>(std::ranges::find(members, core_.self(), &Member::id) - members.begin())];
  const bool coordinates = Coordinator() == core_.self();
  if (coordinates) OnReportToCoordinator(local.now);
  if (coordinates && (plan_.state == State::kDone || plan_.step.kind != Step::Kind::kNone))
    saved_.declaration.version = std::max(declaration().version, kConfirmedVersion);
  if (coordinates) LogChange(before, plan_, effects);
  if (!coordinates || plan_.step.kind == Step::Kind::kNone) {
    failure_.clear();
    return std::nullopt;
  }
  // A report from before the declaration may lack an option that was set in preparation for it.
  if (declaration().shape != shape_of_round_) return std::nullopt;
  Order order = {AddressOf(*core_.Find(plan_.step.node.view())), MakeRequest()};
  order.request.step = plan_.step;
  return order;
}

void Agent::OnOrderAnswered(const std::string& error) {
  failure_ = error;
  hurried_ |= error.empty();
}

Millis Agent::RoundPause() const {
  if (hurried_) return kHurriedPauseMs;
  const Millis quiet_ms = std::max(kQuietPauseMs, kPausePerNodeMs * static_cast<Millis>(core_.nodes().size()));
  if (!failure_.empty()) return quiet_ms;
  if (plan_.state == State::kWorking && Coordinator() == core_.self()) return kWorkingPauseMs;
  return plan_.state == State::kForming || draining_ ? kFormingPauseMs : quiet_ms;
}

}  // namespace tessera::cluster::shape
