#include "cluster/shape/agent.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "cluster/membership/quorum.h"
#include "cluster/shape/digest.h"
#include "cluster/shape/layout.h"

namespace tessera::cluster::shape {
namespace {

// A client that cannot wait for the reports repeats CLUSTER DRAIN within this time.
constexpr Millis kDrainSurveyMs = 10'000;
constexpr size_t kCallersMax = 1000;
constexpr int kVotersForFailover = 3;

int64_t NextVersion(int64_t version, Millis unix_ms) {
  return std::max(unix_ms, std::clamp(version, kConfirmedVersion, INT64_MAX - 1) + 1);
}

}  // namespace

Agent::Agent(Core& core, const std::optional<SavedState>& saved, Shape configured, Millis unix_ms)
    : core_(core), saved_(saved.value_or(SavedState())) {
  const bool is_new = core.nodes().size() == 1 && core.me().slot_count == 0;
  was_member_ = !is_new;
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
// The vote of a borrowed spare on one side of a cut could take the majority from the other side.
bool Agent::Abstains() const {
  const NodeView& me = core_.me();
  const bool is_spare = me.is(kPrimary) ? me.slot_count == 0 : is_borrowed_;
  return active() && is_spare && (draining_ || declaration().shape.nodes() >= kVotersForFailover);
}

// ---- commands ----

void Agent::Declare(Shape shape, Millis unix_ms) {
  if (shape == declaration().shape) return;
  const bool was_active = active();
  saved_.declaration.shape = shape;
  saved_.declaration.version = NextVersion(declaration().version, unix_ms);
  OnDeclarationChanged(was_active);
}

void Agent::Pause(bool paused, Millis unix_ms) {
  saved_.declaration.paused = paused;
  saved_.declaration.pause_version = NextVersion(declaration().pause_version, unix_ms);
  hurried_ = true;
}

void Agent::Merge(const Declaration& other) {
  const Declaration before = declaration();
  saved_.declaration.Merge(other);
  if (declaration() != before) OnDeclarationChanged(before.shape.shards != 0);
}

void Agent::OnDeclarationChanged(bool was_active) {
  hurried_ = true;
  owes_withdrawal_ |= was_active && !active();
}

void Agent::OnReset() {
  saved_.declaration = {.shape = saved_.configured};
  saved_.names.clear();
  saved_.kept = {};
  answers_.clear();
  callers_.clear();
  relay_ = {};
  own_role_ = Role::kJoining;
  was_member_ = is_forgotten_ = false;
  hurried_ = true;
}

std::string Agent::Drain(const Local& local) {
  if (!active()) return "ERR CLUSTER DRAIN needs a declared shape: set cluster-shards";
  if (draining_) return {};
  Observation observation = Observe(local);
  Report& own = *std::ranges::find(observation.members, core_.self(), &Member::id)->report;
  if (!own.idle()) {
    survey_until_ms_ = local.now + kDrainSurveyMs;
    if (!has_survey_) {
      awaits_reports_ = hurried_ = true;
      return "TRYAGAIN the other nodes have not been contacted yet";
    }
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
  if (requests_while_draining_ < 2 || !has_survey_) return false;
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
  const Plan plan = CurrentPlan(observation);
  status.state = NameOf(plan.state);
  status.detail = plan.detail;
  status.coordinator = Coordinator();
  // While steps are taken, the coordinator's reports are fresher than this node's.
  const auto& leader = std::ranges::find(observation.members, status.coordinator, &Member::id)->report;
  if (has_survey_ && plan.state == State::kWorking && leader && !leader->activity.empty())
    status.detail = leader->activity;
  for (size_t i = 0; i < observation.members.size(); ++i) {
    const Member& member = observation.members[i];
    NodeStatus& node = status.nodes.emplace_back(NodeStatus{member.id, member.label, "", "", NameOf(plan.roles[i])});
    if (member.report) {
      std::tie(node.zone, node.host) = std::tie(member.report->zone, member.report->host);
    } else if (const Place* place = relay_.FindPlace(member.id); place != nullptr && !member.down) {
      std::tie(node.zone, node.host) = std::tie(place->zone, place->host);
    }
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
      (!has_survey_ && relay_.verdict().state != State::kOff) ||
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

SlotSet Agent::UnownedSlots() const {
  if (core_.Figures().slots_assigned == kSlotCount) return {};
  SlotSet owned;
  for (const auto& [id, node] : core_.nodes()) owned |= node.slots;
  return ~owned;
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
  report.id = me.id;
  report.address = AddressOf(me);
  report.bus_port = me.endpoint.bus_port;
  report.name = AnnouncedName(me);
  report.zone = local.zone;
  report.host = local.host;
  report.declaration = declaration();
  report.time_ms = local.now;
  report.coordinator = Coordinator();
  report.hash_prefixes = core_.hash_prefixes().Text();
  for (const NodeView* node : core_.all_nodes()) {
    if (node->is(kHandshake)) continue;
    report.assigned_slots += node->slot_count;
    if (IsDown(*node)) {
      report.unreachable.push_back(node->id);
    } else {
      report.members += DigestOfId(node->id);
    }
    if (node->slot_count > 0) report.owners += DigestOfId(node->id);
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
  if (plan_.state == State::kWorking && report.coordinator == me.id) report.activity = plan_.detail;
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
  report.wants_all_voters = core_.options().all_vote;
  report.can_be_borrowed = report.busy.empty() && CanBeBorrowed(local);
  return report;
}

void Agent::OnReportToCoordinator(Millis now) {
  last_report_ = {Coordinator(), now};
  if (draining_) requests_while_draining_ = std::min(requests_while_draining_ + 1, 2);
}

void Agent::OnCoordinatorsRequest(const Request& request, Report& own) {
  OnReportToCoordinator(own.time_ms);
  if (request.sender == own.id || !active()) return;
  if (request.verdict.kept > saved_.kept) own.kept = saved_.kept = request.verdict.kept;
  const State before = relay_.verdict().state;
  const bool was_covered = relay_.Covers(own);
  relay_.OnRequest(request, own);
  if (Surveys(own.time_ms)) return;
  UpdateAnnounced(own);
  has_news_ = false;
  refresh_ms_ = own.time_ms + 2 * RefreshPause();
  own.awaits_verdict = !relay_.Covers(own);
  // INFO and the readiness are those of the last round.
  const Verdict& verdict = relay_.verdict();
  hurried_ |=
      !own.awaits_verdict && (verdict.state != before || !was_covered ||
                              (verdict.state == State::kDone && (plan_.state != State::kDone || relay_.LacksPlaces())));
}

std::optional<Address> Agent::NoteCaller(Millis now, const Request& request, const std::string& peer_ip) {
  if (!active() || IsMember(request.sender) || callers_.size() >= kCallersMax) return std::nullopt;
  const Address address = {request.address.ip.empty() ? peer_ip : request.address.ip, request.address.port};
  if (!IsNumericAddress(address.ip)) return std::nullopt;
  hurried_ |= callers_.insert_or_assign(address, now).second;
  return address;
}

Report Agent::Serve(const Local& local, const Request& request, const std::string& local_ip) {
  const bool known = IsMember(request.sender);
  if (known) Merge(request.declaration);
  others_have_news_ |= known && !request.routine;
  Report report = OwnReport(local);
  if (request.sender == report.coordinator) OnCoordinatorsRequest(request, report);
  if (known && request.wants_places) report.places = places_;
  report.knows_requester = known;
  if (report.address.ip.empty()) report.address.ip = local_ip;
  return report;
}

}  // namespace tessera::cluster::shape
