#include "cluster/sync/in_sync.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "cluster/base/invariant.h"
#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

using RecordRole = InSyncRecord::Role;

// A longer time between two ticks is a stall of this process, and no fault of the replicas.
constexpr Millis kConfirmationGapMsMax = 200;

bool KnowsInSyncSets(const NodeView& node) { return (node.abilities & kKeepsInSyncRecords) != 0; }

}  // namespace

const InSyncRecord* InSync::own() const { return records_.Find(view_.me().id); }

const NodeView* InSync::UnableNode() const {
  for (const NodeView* node : view_.nodes.all()) {
    const bool concerned = Votes(*node) || node->id == view_.me().primary || node->primary == view_.me().id ||
                           (IsReplica(view_.me()) && node->primary == view_.me().primary);
    if (concerned && node != &view_.me() && node->data_received_ms != 0 && !KnowsInSyncSets(*node)) return node;
  }
  return nullptr;
}

// ---- this node's record ----

InSyncRecord InSync::WantedRecord(Candidacy candidacy, Decisions& out) {
  const NodeView& me = view_.me();
  const InSyncRecord before = own() != nullptr ? *own() : InSyncRecord();
  InSyncRecord record = {.node = me.id, .version = before.version, .incarnation = before.incarnation};
  record.shard = me.shard_id;
  const NodeId followed = std::exchange(followed_, me.primary);
  if (followed != me.primary) {
    record.incarnation = before.version + 1;
    followed_history_ = {};
  }
  if (IsReplica(me)) {
    set_ = {};
    inherited_.clear();
    history_ = {};
    state_.has_all_writes = false;
    transfers_.Reset({});
    const InSyncRecord* primary = records_.Find(me.primary);
    record.on = primary != nullptr && primary->on;
    const Millis last_io_ms = view_.replication.primary == me.primary ? view_.replication.primary_last_io_ms : 0;
    if (record.on && followed_history_.Observe(primary->incarnation, view_.now, last_io_ms))
      out.Add(decide::Save::kDurably);
    if (candidacy) {
      record.role = RecordRole::kCandidate;
      record.term = *candidacy;
    }
    return record;
  }
  record.role = RecordRole::kPrimary;
  record.on = view_.options.in_sync.target != 0 && (!view_.options.in_group() || ServesSlots(me));
  const bool goes_on = before.is_primary() && before.on == record.on;
  record.term = goes_on ? before.term : me.config_epoch;
  if (!goes_on) {
    set_ = {};
    Inherit(record.on ? followed : NodeId());
    if (record.on) history_.BranchAt(record.incarnation);
    term_recorded_ = false;
    state_.reign += before.is_primary() ? 0 : 1;
  }
  const InSyncRecord* predecessor = before.is_primary() ? nullptr : records_.Find(followed);
  if (predecessor != nullptr && predecessor->shard == record.shard) transfers_.Reset(predecessor->transfers);
  if (before.is_primary() && before.shard != record.shard) transfers_.OnShardLeft();
  const InSyncRecord& replaced = predecessor != nullptr ? *predecessor : before;
  if (replaced.on && replaced.shard == record.shard && view_.options.in_sync.target == 0)
    out.Add(Warning("This primary has target-sync-replicas 0, and gives up the promise of synchronous replication"));
  record.members = set_.Published();
  if (record.members.empty()) AddInherited(record.members);
  out.Append(transfers_.Advance(/*may_decline=*/!record.on || term_recorded_));
  record.transfers = transfers_.to_publish();
  return record;
}

void InSync::Inherit(const NodeId& predecessor) {
  inherited_.clear();
  history_ = {};
  const InSyncRecord* record = records_.Find(predecessor);
  if (record == nullptr || !record->on || record->shard != view_.me().shard_id) return;
  promoted_at_ = view_.replication.data_offset;
  inherited_.push_back(predecessor);
  for (const auto& [id, incarnation] : record->members)
    if (id != view_.me().id) inherited_.push_back(id);
  for (const NodeView* node : view_.nodes.all()) {
    const bool was_following = node->primary == predecessor && node->copy.caught_up() && !node->is(kPfail | kFail);
    if (!was_following && std::ranges::count(inherited_, node->id) == 0) continue;
    history_.OnFollows(node->id);
    history_.PartAt(node->id, view_.replication.data_offset);
  }
}

// If this primary fails before its first write, its successor must know the inherited copies.
void InSync::AddInherited(InSyncMembers& members) const {
  for (const NodeId& id : inherited_) members.emplace(id, kLeavingMember);
}

void InSync::Publish(InSyncRecord record, Decisions& out) {
  if (record.is_primary()) {
    const bool goes_on = own() != nullptr && own()->is_primary() && own()->on == record.on;
    CLUSTER_INVARIANT(goes_on || !term_recorded_);              // rule 1: a new term must be recorded anew
    CLUSTER_INVARIANT(!goes_on || record.term == own()->term);  // rule 5: a greater config epoch is no greater term
  }
  ++record.version;
  const bool is_newer = records_.Store(record);
  CLUSTER_INVARIANT(is_newer);  // or replies to an earlier version would count for this one
  set_recorded_ = false;
  out.Add(decide::Save::kDurably);
  out.Add(decide::PongToAll{});
}

Decisions InSync::Advance(Candidacy candidacy) {
  Decisions out = longer_copies_.WatchOwnHistory();
  if (InSyncRecord wanted = WantedRecord(candidacy, out); own() == nullptr || wanted != *own())
    Publish(std::move(wanted), out);
  if (own()->is_primary() && AwaitsVoters() && IsRecorded()) ActOnRecordedSet(out);
  if (transfers_.AwaitsVoters() && !view_.loading && !HasRival() && IsRecorded()) out.Append(transfers_.OnRecorded());
  return out;
}

Decisions InSync::RefreshState() {
  DeriveState();
  AssertState();
  Decisions out;
  if (!view_.loading && !view_.restart && std::exchange(restarted_at_, std::nullopt)) out.Add(decide::Save::kDurably);
  if (resumes_at_ && !view_.loading && !view_.restart) OnResumed(*resumes_at_, out);
  // From the first write on, the predecessor's copy belongs to another history.
  if (state_.may_write && !inherited_.empty()) {
    inherited_.clear();
    out.Add(decide::Save::kDurably);
  }
  return out;
}

// Nodes usually learn of a successor when it claims their slots.
void InSync::FollowSuccessorWithoutSlots(Decisions& out) const {
  const NodeView* primary = IsPrimary(view_.me()) ? &view_.me() : view_.nodes.PrimaryOf(view_.me());
  if (primary == nullptr || primary->slot_count != 0 || view_.options.in_group()) return;
  const InSyncRecord* record = records_.Find(primary->id);
  if (record == nullptr || !record->on || !record->is_primary()) return;
  const InSyncRecord* latest = records_.PrimaryOf(record->shard);
  const NodeView* successor = latest->Outranks(*record) ? view_.nodes.Find(latest->node) : nullptr;
  if (successor == nullptr || successor == &view_.me() || !IsPrimary(*successor)) return;
  out.Add(Notice("{} has replaced {}. Becoming its replica", NodeName(*successor), NodeName(*primary)));
  out.Add(decide::Follow{successor});
  out.Add(decide::PongToAll{});
}

Decisions InSync::OnConfirmations(const Confirmations& confirmations) {
  const Millis elapsed_ms = std::min(view_.now - std::exchange(confirmations_ms_, view_.now), kConfirmationGapMsMax);
  if (!state_.on || view_.loading || view_.restart) return {};
  const auto follows = [this](const NodeId& id) {
    const NodeView* node = view_.nodes.Find(id);
    return node != nullptr && node->primary == view_.me().id;
  };
  // A primary that is cut off keeps its set, so that its replicas stay electable.
  if (!view_.quorum().empty() && !lease_.MajorityAnswers()) {
    set_.WithdrawDismissals(follows);
    return {};
  }
  set_.Update(elapsed_ms, view_.options.node_timeout_ms, view_.options.in_sync, confirmations, follows);
  Decisions out;
  for (const Confirmations::Replica& replica : confirmations.replicas)
    if (records_.Find(replica.id) != nullptr && history_.OnFollows(replica.id)) out.Add(decide::Save::kDurably);
  return out;
}

// ---- recording ----

// Replies from different epochs do not add up: a voter may have been replaced in between.
bool InSync::HasStored(const NodeView& node) const {
  if (&node == &view_.me()) return true;
  const auto peer = peers_.find(node.id);
  return peer != peers_.end() && peer->second.version == own()->version && peer->second.epoch == view_.current_epoch;
}

// The vote of a primary passes to its successor, which must then have the record too.
bool InSync::CountsAsVoter(const NodeView& voter) const {
  if (!HasStored(voter)) return false;
  const InSyncRecord* seat = records_.Find(voter.id);
  if (!ServesSlots(voter) || seat == nullptr || !seat->is_primary() || seat->shard == own()->shard) return true;
  return std::ranges::all_of(records_.all(), [&](const auto& entry) {
    const NodeView* heir = entry.second.Outranks(*seat) ? view_.nodes.Find(entry.first) : nullptr;
    return heir == nullptr || HasStored(*heir);
  });
}

bool InSync::IsRecorded() const {
  if (own() == nullptr || !own()->on || view_.quorum().empty()) return true;
  return view_.quorum().Count([this](const NodeView& voter) { return CountsAsVoter(voter); }).reached();
}

bool InSync::AwaitsVoters() const {
  return own() != nullptr && own()->on && own()->role != RecordRole::kReplica && !set_recorded_;
}

bool InSync::IsRival(const NodeId& id) const {
  const InSyncRecord* record = records_.Find(id);
  return record != nullptr && record->Outranks(*own());
}

bool InSync::HasRival() const {
  return own() != nullptr && own()->on &&
         std::ranges::any_of(records_.all(), [this](const auto& entry) { return entry.second.Outranks(*own()); });
}

void InSync::ActOnRecordedSet(Decisions& out) {
  if (view_.loading || view_.restart) return;
  // Rule 2: the voters have stored this very set. An empty set is published with the inherited copies.
  CLUSTER_INVARIANT(set_.Published().empty() || set_.Published() == own()->members);
  const std::vector<NodeId> recorded = set_.Recorded(), leaving = set_.Leaving();
  set_.OnRecorded([this](const NodeId& id) { return IsRival(id); });
  // Rule 2: writes go on waiting for a candidate.
  for (const NodeId& id : leaving) CLUSTER_INVARIANT(!IsRival(id) || set_.Published().contains(id));
  std::optional<NodeId> rival;
  for (const auto& [id, record] : records_.all())
    if (IsRival(id) && (!term_recorded_ || std::ranges::count(leaving, id) != 0)) rival = id;
  CLUSTER_INVARIANT(term_recorded_ || rival || (IsRecorded() && !HasRival()));  // rule 1
  term_recorded_ |= !rival;
  set_recorded_ = !rival && set_.Recorded().size() == set_.Published().size();
  // A rival that responds soon takes over or withdraws, as in every planned failover.
  if (const NodeView* node = rival ? view_.nodes.Find(*rival) : nullptr; node != nullptr && !node->is(kPfail | kFail))
    rival.reset();
  ReportObstacle(rival ? fmt::format("node {} stood for election and may have won. If it is gone for good, remove it "
                                     "with CLUSTER FORGET",
                                     rival->view())
                       : "",
                 out);
  if (set_.Recorded() == recorded) return;
  std::string names;
  for (const NodeId& id : set_.Recorded()) names += " " + id.str();
  out.Add(Notice("The voters have recorded the in-sync replicas:{}", names.empty() ? " none" : names));
}

void InSync::ReportObstacle(const std::string& obstacle, Decisions& out) {
  if (std::exchange(obstacle_, obstacle) != obstacle && !obstacle.empty())
    out.Add(Warning("Synchronous writes cannot be committed: {}", obstacle));
}

void InSync::DeriveState() {
  const InSyncRecord& record = *own();
  state_.on = record.on && record.is_primary();
  state_.may_commit = state_.on && term_recorded_ && records_.SuccessorOf(record) == nullptr;
  state_.unsupported = !unsupported_.empty();
  state_.delays_commits = transfers_.delays_commits();
  state_.arriving = transfers_.Arriving();
  state_.may_write = state_.may_commit && !state_.unsupported && set_.HasResponsive(view_.options.in_sync.min);
  state_.required = set_.Required();
  state_.members = set_.Recorded();
  state_.confirms = record.on && !record.is_primary();
  state_.electable = state_.confirms && MembershipOf(view_.me()) == Membership::kMember;
  state_.incarnation = record.incarnation;
}

// The data path acts on state_ alone. This check follows Advance, so the record is this node's own work, and not what
// a file or a peer has supplied.
void InSync::AssertState() const {
  if (!state_.may_commit) return;
  // Rule 1: no later primary of the shard is known.
  CLUSTER_INVARIANT(records_.PrimaryOf(own()->shard)->term == own()->term);
  // Rule 2: each write waits for every replica that the record allows to be elected.
  for (const auto& [id, incarnation] : own()->members)
    CLUSTER_INVARIANT(incarnation == kLeavingMember || std::ranges::binary_search(state_.required, id));
  // Rule 4: the comparison after a restart is over.
  CLUSTER_INVARIANT(!view_.loading && !view_.restart);
}

// The configuration file cannot be refused at the start, because the other nodes have not answered yet.
void InSync::CheckSupport(Decisions& out) {
  const NodeView* node = view_.options.in_sync.target != 0 ? UnableNode() : nullptr;
  const NodeId id = node != nullptr ? node->id : NodeId();
  if (std::exchange(unsupported_, id) == id || node == nullptr) return;
  out.Add(
      Warning("Node {} does not support synchronous replication. {} until that node is replaced or removed, or "
              "target-sync-replicas is 0",
              NodeName(*node), IsPrimary(view_.me()) ? "Writes are refused" : "This shard cannot use it"));
}

// A group forgets nodes by itself. The record of its latest primary must still stop the earlier ones.
bool InSync::Keeps(const InSyncRecord& record) const {
  return view_.nodes.Find(record.node) != nullptr ||
         (view_.options.in_group() && record.on && record.is_primary() && records_.SuccessorOf(record) == nullptr);
}

void InSync::DropRecordsOfForgottenNodes(Decisions& out) {
  std::vector<NodeId> forgotten;
  for (const auto& [id, record] : records_.all())
    if (!Keeps(record)) forgotten.push_back(id);
  for (const NodeId& id : forgotten) {
    const bool has_copy = std::ranges::count(state_.required, id) + std::ranges::count(inherited_, id) != 0;
    if (state_.on && (view_.restart ? has_copy : IsRival(id)))
      out.Add(Warning(
          "Going on without node {} gives up the promise of synchronous replication: acknowledged writes may be lost",
          id.view()));
    records_.Erase(id);
    peers_.erase(id);
    history_.Erase(id);
    longer_copies_.Forget(id);
    out.Add(decide::Save::kSoon);
  }
}

// The successor's replicas may have writes that this node lacks. Without a primary, the group picks the best copy.
void InSync::GiveWayToLostSuccessor(Decisions& out) {
  const InSyncRecord* successor = own() != nullptr && ServesSlots(view_.me()) ? records_.SuccessorOf(*own()) : nullptr;
  if (successor == nullptr || view_.nodes.Find(successor->node) != nullptr) return;
  out.Add(Warning("Node {} has replaced this primary, and is no member any more. Giving up the primary role",
                  successor->node.view()));
  out.Add(decide::GiveUpSlots{});
  ++state_.reign;
  out.Add(decide::Recheck::kState);
  out.Add(decide::Save::kDurably);
}

Decisions InSync::CheckRecords() {
  Decisions out;
  CheckSupport(out);
  DropRecordsOfForgottenNodes(out);
  FollowSuccessorWithoutSlots(out);
  GiveWayToLostSuccessor(out);
  return out;
}

Decisions InSync::RequestReplies() {
  if (records_.empty()) return {};
  Decisions out = transfers_.OnTick();
  if (!AwaitsVoters() && !transfers_.AwaitsVoters() && !(state_.on && view_.voters().next)) return out;
  for (const NodeView* node : view_.nodes.all()) {
    const InSyncRecord* record = records_.Find(node->id);
    const bool needed = Votes(*node) || (record != nullptr && record->role != RecordRole::kReplica);
    if (needed && !HasStored(*node) && KnowsInSyncSets(*node)) out.Add(decide::Ping{node});
  }
  return out;
}

// ---- the bus ----

std::optional<InSyncReport> InSync::ReportFor(const NodeView& peer) const {
  if (records_.empty() || !KnowsInSyncSets(peer)) return std::nullopt;
  const auto known = peers_.find(peer.id);
  InSyncReport report = {.digest = records_.digest()};
  report.complete = known == peers_.end() || known->second.digest != report.digest;
  for (const auto& [id, record] : records_.all())
    if (report.complete || id == view_.me().id) report.records.push_back(record);
  if (peer.id == view_.me().primary && peer.id == followed_) report.followed = followed_history_.incarnation();
  if (peer.shard_id == view_.me().shard_id)
    report.lineage = longer_copies_.Report(/*is_best_guess=*/view_.restart && peer.id == admitted_);
  return report;
}

Decisions InSync::OnReport(const NodeView& sender, Epoch epoch, const InSyncReport& report, Candidacy candidacy) {
  Decisions out = longer_copies_.OnReport(sender, report.lineage);
  if (report.followed && history_.Includes(*report.followed) && history_.OnFollows(sender.id))
    out.Add(decide::Save::kDurably);
  Peer& peer = peers_[sender.id];
  peer.digest = report.digest;
  uint64_t own_version = 0;
  bool sender_waits = false, hides_successor = false;
  for (const InSyncRecord& record : report.records) {
    if (record.node == sender.id) peer.incarnation = record.incarnation;
    if (record.node == view_.me().id) {
      own_version = record.version;
    } else if (!Keeps(record)) {
      hides_successor |= own() != nullptr && own()->is_primary() && record.is_primary() && record.Outranks(*own());
    } else if (records_.Store(record)) {
      out.Add(decide::Save::kDurably);
      sender_waits |= record.node == sender.id && record.on && record.role != RecordRole::kReplica;
    }
  }
  if (own_version > own_record_version()) {
    // nodes.conf is older than what this node once published: it was restored, or written by Redis or Valkey.
    InSyncRecord record = WantedRecord(candidacy, out);
    record.version = own_version;
    record.incarnation = own_version + 1;
    Publish(std::move(record), out);
  } else if (hides_successor) {
    peer.version = 0;  // the reply counts again once this node knows that successor, or the sender has forgotten it
  } else if (own() != nullptr && (report.digest == records_.digest() || report.complete)) {
    peer.version = report.digest == records_.digest() ? own()->version : own_version;
    peer.epoch = epoch;
  }
  if (sender_waits) out.Add(decide::Pong{&sender});
  return out;
}

// ---- elections, claims and restarts ----

InSync::Membership InSync::MembershipOf(const NodeView& replica) const {
  const InSyncRecord* primary = records_.Find(replica.primary);
  if (primary == nullptr) return Membership::kNotNeeded;
  if (const InSyncRecord* successor = records_.SuccessorOf(*primary); successor != nullptr && successor->on)
    return Membership::kOutside;
  if (!primary->on) return Membership::kNotNeeded;
  const auto member = primary->members.find(replica.id);
  const InSyncRecord* record = records_.Find(replica.id);
  if (member == primary->members.end() || member->second == kLeavingMember)
    return IsLongerThanDamagedMembers(replica, *primary) ? Membership::kRestarted : Membership::kOutside;
  return record != nullptr && record->incarnation == member->second ? Membership::kMember : Membership::kRestarted;
}

// Whether the primary's data is gone, no member is intact, and this replica has more than they. A group needs no
// election for that case, because its best copy founds it again.
bool InSync::IsLongerThanDamagedMembers(const NodeView& replica, const InSyncRecord& primary) const {
  const NodeView* lost = view_.nodes.Find(primary.node);
  if (view_.options.in_group() || lost == nullptr || !lost->volume_lost || !replica.copy.caught_up()) return false;
  // Only the replica itself knows whether it has missed a restart or a failover.
  if (&replica == &view_.me() && followed_history_.incarnation() != primary.incarnation) return false;
  return !primary.members.empty() && std::ranges::all_of(primary.members, [&](const auto& member) {
    const NodeView* node = view_.nodes.Find(member.first);
    const InSyncRecord* record = records_.Find(member.first);
    if (node == nullptr || node == &replica || node->volume_lost) return true;
    const bool has_restarted = record != nullptr && record->incarnation != member.second;
    return has_restarted && node->primary == primary.node && node->copy.offset < replica.copy.offset;
  });
}

bool InSync::MayWin(Epoch epoch, bool primary_restarted) const {
  const Membership membership = MembershipOf(view_.me());
  if (membership == Membership::kNotNeeded) return true;
  if (membership == Membership::kRestarted && primary_restarted) return false;
  return membership != Membership::kOutside && own() != nullptr && own()->on && own()->role == RecordRole::kCandidate &&
         own()->term == epoch && IsRecorded();
}

void InSync::OnElected(Epoch epoch) {
  const Membership membership = MembershipOf(view_.me());
  if (membership != Membership::kNotNeeded) {  // rule 3
    CLUSTER_INVARIANT(membership != Membership::kOutside);
    CLUSTER_INVARIANT(own() != nullptr && own()->role == RecordRole::kCandidate && own()->term == epoch);
    CLUSTER_INVARIANT(IsRecorded());
  }
  state_.has_all_writes = membership == Membership::kMember;
}

bool InSync::ShardImports() const {
  const InSyncRecord* primary = records_.Find(IsPrimary(view_.me()) ? view_.me().id : view_.me().primary);
  return primary != nullptr && primary->on &&
         (!view_.importing_from.all().empty() || AcceptedSlots(*primary).any() || transfers_.Offered().any());
}

Decisions InSync::WarnIfNotInSync() const {
  Decisions out;
  const Membership membership = MembershipOf(view_.me());
  // A group that is founded again may have no record of its former primary.
  const bool unknown =
      view_.options.in_sync.target != 0 && view_.current_epoch != 0 && records_.Find(view_.me().primary) == nullptr;
  if ((view_.options.in_group() && unknown) || membership == Membership::kOutside ||
      membership == Membership::kRestarted)
    out.Add(Warning(
        "No in-sync copy is known to be intact. This promotion gives up the promise of synchronous replication: "
        "acknowledged writes may be lost"));
  return out;
}

bool InSync::IsListed(const NodeView& node) const {
  const InSyncRecord* primary = records_.PrimaryOf(node.shard_id);
  return primary != nullptr && primary->members.contains(node.id);
}

// The primary's own min-sync-replicas is not known here. All nodes should have the same.
bool InSync::IsNeededForWrites(const NodeView& replica) const {
  const InSyncRecord* primary = records_.Find(replica.primary);
  if (primary == nullptr || !primary->on || !primary->members.contains(replica.id)) return false;
  const auto others = std::ranges::count_if(primary->members, [&](const auto& member) {
    const NodeView* node = view_.nodes.Find(member.first);
    return node != nullptr && node != &replica && !node->is(kPfail | kFail) && member.second != kLeavingMember;
  });
  return others < view_.options.in_sync.min;
}

bool InSync::Leads(const NodeView& node) const {
  const InSyncRecord* primary = records_.PrimaryOf(node.shard_id);
  return primary != nullptr && primary->on && primary->node == node.id;
}

bool InSync::IsOutdated(const NodeView& node) const {
  const InSyncRecord* primary = records_.Find(IsPrimary(node) ? node.id : node.primary);
  if (primary == nullptr) {  // it may be forgotten, and only the record of the latest primary is kept
    const InSyncRecord* latest = records_.PrimaryOf(node.shard_id);
    return IsReplica(node) && latest != nullptr && latest->on;
  }
  return records_.SuccessorOf(*primary) != nullptr && (primary->is_primary() || IsReplica(node));
}

// A node's first message names no shard. A replica that follows a primary of an unknown shard marks its own copy as
// foreign, and that copy then no longer counts as in sync.
std::optional<NodeId> InSync::ShardOf(const NodeView& claimant) const {
  const bool is_new = view_.now - claimant.created_ms <= view_.options.node_timeout_ms;
  if (!is_new || !(state_.on || state_.confirms) || claimant.shard_id == view_.me().shard_id) return claimant.shard_id;
  const InSyncRecord* record = records_.Find(claimant.id);
  if (record == nullptr) return std::nullopt;
  return record->shard == view_.me().shard_id ? record->shard : claimant.shard_id;
}

// A replaced primary can come by a greater config epoch, for example by importing a slot just before it was cut off.
std::strong_ordering InSync::CompareClaims(const NodeView& claimant, const NodeView& owner) const {
  const InSyncRecord *a = records_.Find(claimant.id), *b = records_.Find(owner.id);
  if (a == nullptr || b == nullptr || !a->on || !b->on || a->shard != b->shard || !b->is_primary())
    return std::strong_ordering::equal;
  return a->is_primary() ? a->term <=> b->term : std::strong_ordering::less;
}

// A successor inherits all slots that came from synchronous shards. Those from other shards may be unknown to it.
bool InSync::HasReplacedWholly(const NodeView& claimant, const NodeView& primary) const {
  return std::is_gt(CompareClaims(claimant, primary)) &&
         std::ranges::all_of(view_.nodes.all(), [this](const NodeView* node) {
           const InSyncRecord* record = records_.Find(node->id);
           return !ServesSlots(*node) || (record != nullptr && record->on);
         });
}

// A primary deletes the keys of other shards' slots while it compares. After another restart, those deletions must not
// make up for writes that it has lost.
Decisions InSync::OnRestart(LoadedFiles& files) {
  if (!files.offset || own() == nullptr || !own()->on || view_.options.in_group()) return {};
  files.offset = restarted_at_ = std::min(*files.offset, restarted_at_.value_or(*files.offset));
  return {decide::Save::kDurably};
}

// The predecessor may have restarted and skipped ahead (restart.h) without this node. It cannot have committed a write
// since, but it may lack the last writes that this node had at its promotion, and clients may have read those.
ReplicationOffset InSync::ComparableOffset(const NodeView& node) const {
  const bool is_inherited = std::ranges::count(inherited_, node.id) != 0 && MembershipOf(node) == Membership::kOutside;
  const bool has_skipped = is_inherited && promoted_at_ && node.copy.offset - *promoted_at_ > kOffsetsSkipped / 2;
  return has_skipped ? *promoted_at_ - 1 : node.copy.offset;
}

// A member that has not restarted has every committed write. Otherwise the longest of all copies is the best guess.
Decisions InSync::CompareWithMembers(const LoadedFiles& files, CopyComparison& comparison) {
  Decisions out;
  DropRecordsOfForgottenNodes(out);  // it warns only while the comparison lasts
  comparison.answer_expected |= view_.options.in_group() && IsOutdated(view_.me());
  std::vector<NodeId> required = set_.Required();
  required.insert(required.end(), inherited_.begin(), inherited_.end());
  resumes_at_ = files.offset.value_or(0);
  if (view_.options.in_sync.target == 0) return out;
  const NodeView *best = nullptr, *missing = nullptr;
  const auto worth = [this](const NodeView& node) {
    const bool has_all =
        node.id != admitted_ && MembershipOf(node) == Membership::kMember && node.copy.state == CopyState::kCurrent;
    return std::tuple(has_all, has_all && !node.is(kNoFailover), ComparableOffset(node));
  };
  for (const NodeId& id : required) {
    const NodeView* node = view_.nodes.Find(id);
    if (node == nullptr) continue;
    const CopyState state = node->copy.state;
    const bool will_follow = node->shard_id == view_.me().shard_id && node->primary != view_.me().id;
    if (node->data_received_ms == 0 || will_follow || state == CopyState::kStarting || state == CopyState::kLoading) {
      missing = node;
    } else if (node->primary == view_.me().id && state != CopyState::kForeign &&
               (best == nullptr || worth(*node) > worth(*best))) {
      best = node;
    }
  }
  if (best != nullptr && ComparableOffset(*best) > files.offset.value_or(0)) {
    comparison.longer = best;
  } else if (!files.blank() && !required.empty()) {  // any replica is better than nothing
    comparison.longer = nullptr;
  }
  if (best != nullptr && std::get<0>(worth(*best))) {
    missing = nullptr;
  } else if (files.offset) {
    CompareWithOutsiders(files, /*has_members=*/!required.empty(), comparison);
    longer_copies_.ImproveChoice(comparison);
  }
  if (comparison.longer != nullptr && comparison.longer->id != admitted_) RevokeAdmission();
  comparison.answer_expected |= missing != nullptr;
  const NodeView* awaited = missing != nullptr ? missing : comparison.longer;
  if (awaited != nullptr && awaited->is(kPfail | kFail))
    ReportObstacle(fmt::format("this node has restarted, and its in-sync replica {} may have more data. If that "
                               "replica is gone for good, remove it with CLUSTER FORGET",
                               NodeName(*awaited)),
                   out);
  return out;
}

// No in-sync copy is known to be intact, so any replica may be the last one with some committed writes.
void InSync::CompareWithOutsiders(const LoadedFiles& files, bool has_members, CopyComparison& comparison) const {
  ReplicationOffset longest =
      comparison.longer != nullptr ? ComparableOffset(*comparison.longer) : files.offset.value_or(0);
  for (const NodeView* node : view_.nodes.all()) {
    if (node == &view_.me() || node->shard_id != view_.me().shard_id) continue;
    // Its first report may show that it has followed this node. A node whose disk hangs sends none.
    const bool will_report =
        !peers_.contains(node->id) && view_.now - node->created_ms <= view_.options.node_timeout_ms;
    if (history_.EndFor(node->id) <= longest && !will_report) continue;
    comparison.histories_part |= has_members && node->gone;  // its files would count in a later election
    // A primary that was the only in-sync copy does not delay its clients for a process that has ended.
    if (node->is(kNoFailover) || IsOutOfReach(view_, *node) || (node->gone && !has_members)) continue;
    const bool loads = node->copy.state == CopyState::kStarting || node->copy.state == CopyState::kLoading;
    if (will_report || node->data_received_ms == 0 || node->gone || loads || node->primary != view_.me().id) {
      comparison.answer_expected = true;
    } else if (node->copy.of_this_shard() && ComparableOffset(*node) > longest) {
      comparison.longer = node;
      longest = std::min(ComparableOffset(*node), history_.EndFor(node->id));
    }
  }
}

// A longer copy has turned up during the election. By rule 3, the replica that was asked first can no longer win.
void InSync::RevokeAdmission() {
  InSyncMembers members = set_.Published();
  const auto member = members.find(std::exchange(admitted_, {}));
  if (member == members.end()) return;
  member->second = kLeavingMember;
  set_ = InSyncSet(members);
}

void InSync::OnResumed(ReplicationOffset offset, Decisions& out) {
  resumes_at_.reset();
  if (!own()->on || !own()->is_primary()) return;
  history_.BranchAt(own()->incarnation);
  for (const NodeView* node : view_.nodes.all()) {
    const bool has_no_more = IsReachable(*node) && node->copy.of_this_shard() && node->copy.offset <= offset;
    if (node->is(kNoFailover) && IsReachable(*node) && std::min(node->copy.offset, history_.EndFor(node->id)) > offset)
      out.Add(
          Warning("Replica {} has more data, but may not take over (cluster-replica-no-failover). That data is lost",
                  NodeName(*node)));
    if (!has_no_more) history_.PartAt(node->id, offset);
  }
  // A new version of the record makes commits wait for the save.
  Publish(*own(), out);
}

// The request may arrive after this primary has resumed writes. The replica must not win without those writes.
Decisions InSync::BeforeAskingToTakeOver(const NodeView& replica) {
  InSyncMembers members = set_.Published();
  AddInherited(members);
  const bool was_outside = !members.contains(replica.id);
  if (was_outside || members[replica.id] != peers_[replica.id].incarnation) admitted_ = replica.id;
  members[replica.id] = peers_[replica.id].incarnation;
  set_ = InSyncSet(members);
  // Rule 4: this primary commits nothing before the replica is a member.
  CLUSTER_INVARIANT(!state_.may_commit && set_.Published().contains(replica.id));
  if (!was_outside) return {};
  return {
      Warning("No in-sync copy is intact, and replica {} has the longest copy. Its promotion gives up the promise of "
              "synchronous replication: acknowledged writes may be lost",
              NodeName(replica))};
}

// ---- nodes.conf ----

void InSync::AppendVariables(std::string& text) const {
  for (const auto& [id, record] : records_.all()) text += " inSync " + record.Text();
  for (const NodeId& id : inherited_) text += " inSyncInherited " + id.str();
  if (!inherited_.empty() && promoted_at_) text += fmt::format(" inSyncPromotedAt {}", *promoted_at_);
  if (restarted_at_) text += fmt::format(" inSyncRestartedAt {}", *restarted_at_);
  history_.AppendVariables(text);
  followed_history_.AppendVariables(text);
  longer_copies_.lineage().AppendVariables(text);
}

Decisions InSync::OnLoaded() {
  if (own() == nullptr) return {};
  DeriveState();
  return {decide::Save::kBeforeActing};
}

bool InSync::ParseVariable(std::string_view name, std::string_view value) {
  if (name == "inSyncRestartedAt") return ParseNumber(value, restarted_at_.emplace()) && *restarted_at_ >= 0;
  if (name == "inSyncPromotedAt") return ParseNumber(value, promoted_at_.emplace()) && *promoted_at_ >= 0;
  if (name == "inSyncInherited") {
    if (!NodeId::IsValid(value)) return false;
    inherited_.emplace_back(value);
  } else if (name == "inSyncLeaving") {
    if (!NodeId::IsValid(value)) return false;
    InSyncMembers published = set_.Published();
    published.emplace(NodeId(value), kLeavingMember);
    set_ = InSyncSet(published);
  } else if (name == "inSync") {
    std::optional<InSyncRecord> record = InSyncRecord::Parse(value);
    if (!record) return false;
    if (view_.nodes.has_me() && record->node == view_.me().id) {
      // The new incarnation must be in the first message. The first turn that sends anything saves it.
      record->incarnation = ++record->version;
      if (!record->is_primary()) record->role = RecordRole::kReplica;
      if (!record->is_primary()) record->term = 0;
      followed_ = view_.me().primary;
      set_ = InSyncSet(record->members);
      transfers_.Reset(record->transfers);
    }
    records_.Store(*record);
  }
  return history_.ParseVariable(name, value) && followed_history_.ParseVariable(name, value) &&
         longer_copies_.lineage().ParseVariable(name, value);
}

}  // namespace tessera::cluster
