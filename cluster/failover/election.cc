#include "cluster/failover/election.h"

#include <algorithm>
#include <utility>

#include "cluster/base/invariant.h"

namespace tessera::cluster {
namespace {

constexpr Millis kElectionDelayMs = 500;
constexpr Millis kElectionJitterMs = 500;
constexpr Millis kRankDelayMs = 1000;
constexpr Millis kOffsetsReportedMs = 50;
constexpr int kCollisionsWithoutSkip = 3;
constexpr Epoch kSkipChoices = 4;
constexpr int kAskAgainDoublingsMax = 4;
constexpr Millis kAskVotersAgainMs = 1000;
constexpr Millis kElectionTimeoutMsMin = 2000;
constexpr Millis kObstacleLogPeriodMs = 10000;

}  // namespace

// ---- whether to stand ----

bool Election::IsBetterSibling(const NodeView& node) const {
  const NodeView& me = view_.me();
  if (&node == &me || !IsReplica(node) || node.primary != me.primary || node.is(kNoFailover) || node.volume_lost ||
      in_sync_.MembershipOf(node) == InSync::Membership::kOutside)
    return false;
  // Each sibling remembers another offset of a failed node. Two of them could get the same rank, and split the votes.
  if (Failed(node)) return false;
  const Copy own = copy_.Current();
  const bool wins_tie = std::pair(PriorityOf(node), node.id) < std::pair(view_.options.failover.priority, me.id);
  if (node.copy.state != CopyState::kUnknown) return wins_tie ? !IsBetter(own, node.copy) : IsBetter(node.copy, own);
  return node.offset > view_.replication.offset || (node.offset == view_.replication.offset && wins_tie);
}

int Election::Rank() const {
  return static_cast<int>(
      std::ranges::count_if(view_.nodes.all(), [this](const NodeView* node) { return IsBetterSibling(*node); }));
}

std::optional<Millis> Election::EqualSinceMs(const NodeView& primary) const {
  return copy_.StillEqualTo(primary, primary_wait_.SettledOffsetOf(primary));
}

// The time that it took to notice the failure does not count, and neither does the wait for the primary.
Millis Election::DataAgeMs(const NodeView& primary) const {
  const Millis equal_at_ms = EqualSinceMs(primary).value_or(0);
  const Millis age = view_.now - primary_wait_.WaitedMs() - std::max(view_.replication.primary_last_io_ms, equal_at_ms);
  return age > view_.options.node_timeout_ms ? age - view_.options.node_timeout_ms : age;
}

Election::Obstacle Election::ReasonNotToStand(const NodeView& primary) const {
  using Membership = InSync::Membership;
  const Options& options = view_.options;
  const ReplicationStatus& replication = view_.replication;
  if (replication.dataset == Dataset::kLost) return Obstacle::kDataLost;
  if (copy_.state() == CopyState::kForeign) return Obstacle::kForeignData;
  // Waiting for the primary saves nothing if its data is gone.
  const bool is_empty = replication.data_offset == 0 && replication.keys == Keys::kNone;
  if (options.no_failover_if_empty && is_empty && !primary.volume_lost) return Obstacle::kEmpty;
  const Membership membership = in_sync_.MembershipOf(view_.me());
  if (membership == Membership::kOutside) return Obstacle::kNotInSync;
  // No write was committed without a member, however old its link is.
  if (membership == Membership::kMember)
    return replication.disk_fails && !primary.volume_lost ? Obstacle::kDiskFails : Obstacle::kNone;
  // A replica that caught up while its primary was still empty does not notice from nodes.conf that its files are lost.
  const bool may_have_data = primary.copy.offset > 0 || primary.data_received_ms == 0;
  const bool restarted_empty = copy_.state() == CopyState::kRestored && replication.data_offset == 0 && may_have_data;
  const Millis age_max =
      options.repl_ping_replica_period_ms + options.node_timeout_ms * options.replica_validity_factor;
  const bool is_behind = copy_.state() == CopyState::kBehind && !EqualSinceMs(primary);
  Obstacle flaw = Obstacle::kNone;
  if (membership == Membership::kRestarted) {
    flaw = Obstacle::kNotInSync;
  } else if (is_behind || (options.in_group() && restarted_empty)) {
    flaw = Obstacle::kBehind;
  } else if (options.replica_validity_factor != 0 && DataAgeMs(primary) > age_max) {
    flaw = Obstacle::kDataAge;
  } else if (replication.disk_fails) {
    flaw = Obstacle::kDiskFails;
  } else if (primary_wait_.is_waiting() && !primary.volume_lost) {
    flaw = Obstacle::kLacksWrites;
  }
  if (flaw == Obstacle::kNone || !primary.volume_lost) return flaw;
  const bool sibling_missing = std::ranges::any_of(view_.nodes.all(), [&](const NodeView* node) {
    const bool loads = node->copy.state == CopyState::kStarting || node->copy.state == CopyState::kLoading;
    // A replica outside the in-sync set has no rank, but may have what this member has lost.
    const bool has_more = membership == Membership::kRestarted && !node->is(kNoFailover) &&
                          node->copy.of_this_shard() && node->copy.offset > replication.data_offset;
    return node != &view_.me() && node->primary == primary.id && !node->volume_lost &&
           (node->data_received_ms == 0 || node->is(kPfail | kFail) || loads || has_more);
  });
  return sibling_missing || Rank() > 0 ? Obstacle::kBetterCopy : Obstacle::kNone;
}

Note Election::Describe(Obstacle obstacle) const {
  const bool in_group = view_.options.in_group();
  const auto refuse = [in_group](std::string_view why, std::string_view outcome = " with the data as it is") {
    return Warning("Not standing for election: {}. A {}FAILOVER FORCE would take over{}", why,
                   in_group ? "" : "CLUSTER ", outcome);
  };
  switch (obstacle) {
    case Obstacle::kLoading:
      return Notice("Not standing for election before the dataset is loaded");
    case Obstacle::kDataLost:
      return refuse("a full synchronisation was interrupted and left this node without data", " with nothing");
    case Obstacle::kForeignData:
      return refuse("this node came from another shard and never synchronised with its primary");
    case Obstacle::kEmpty:
      return refuse("this node has received no data (cluster-replica-no-failover if-empty)", " with nothing");
    case Obstacle::kDataAge:
      return refuse("the link to the primary has been down for too long (cluster-replica-validity-factor)");
    case Obstacle::kBehind:
      return refuse("this node never caught up with its primary, or has stopped following it");
    case Obstacle::kDiskFails:
      return refuse("this node cannot write to its disk", ", and refuse writes until the disk works");
    case Obstacle::kLacksWrites:
      return refuse("this node lacks writes of its primary, and waits a while for that node's return");
    case Obstacle::kBetterCopy:
      return Warning(
          "Not standing for election: another replica may have a better copy. If that replica is gone for good, remove "
          "it {}",
          in_group ? "from failover-group-members" : "with CLUSTER FORGET");
    case Obstacle::kLongerCopy:
      return Notice("Not standing for election yet: another replica has a longer copy, and the primary may choose it");
    case Obstacle::kNotInSync:
      return refuse("this node is not in the in-sync set, or has restarted since it was admitted");
    case Obstacle::kWaitingDelay:
      return Verbose("Waiting {} ms before asking for votes", attempt_.at_ms - view_.now);
    case Obstacle::kWaitingRival:
      return Verbose("Another replica asks for votes first");
    case Obstacle::kExpired:
      return Notice("The election for epoch {} got {} of {} votes and expired; trying again later", attempt_.epoch,
                    attempt_.votes.size(), attempt_.needed);
    case Obstacle::kWaitingVotes:
    case Obstacle::kNone:
      break;
  }
  return Verbose("Waiting for votes: {} of {} so far", attempt_.votes.size(), attempt_.needed);
}

Decisions Election::Report(Obstacle obstacle) {
  if (obstacle == reported_ && view_.now - reported_ms_ < kObstacleLogPeriodMs) return {};
  reported_ = obstacle;
  reported_ms_ = view_.now;
  return {Describe(obstacle)};
}

// ---- an attempt ----

Millis Election::TimeoutMs() const { return std::max(view_.options.node_timeout_ms * 2, kElectionTimeoutMsMin); }

bool Election::MayMove(Phase next) const {
  switch (next) {
    case Phase::kIdle:
      return false;  // Cancel() discards the whole attempt
    case Phase::kScheduled:
      return true;
    case Phase::kRequested:
      return attempt_.phase == Phase::kScheduled || attempt_.phase == Phase::kQueued;
    case Phase::kCollided:
      return attempt_.phase == Phase::kRequested;
    case Phase::kQueued:
      return attempt_.phase == Phase::kCollided;
  }
  return false;
}

void Election::MoveTo(Phase next) {
  CLUSTER_INVARIANT(MayMove(next));
  attempt_.phase = next;
}

void Election::Withdraw() {
  if (requested()) MoveTo(queued() ? Phase::kQueued : Phase::kScheduled);
}

void Election::WithdrawUnlessOpen() {
  if (!Candidacy()) Withdraw();
}

InSync::Candidacy Election::Candidacy() const {
  const NodeView* primary = requested() ? view_.nodes.PrimaryOf(view_.me()) : nullptr;
  if (primary == nullptr || HasExpired()) return std::nullopt;
  if (!manual_.MayRequestVotes() && !(Failed(*primary) && MayStand(*primary))) return std::nullopt;
  return attempt_.epoch;
}

bool Election::Elects(const std::set<NodeId>& votes) const {
  // The rule of the primaries only counts, and the votes may be from a list that has ended since the request.
  std::set<NodeId> valid = votes;
  if (attempt_.voters_version != view_.voters().version)
    std::erase_if(valid, [this](const NodeId& id) {
      const NodeView* voter = view_.nodes.Find(id);
      return voter == nullptr || !Votes(*voter);
    });
  return view_.rule().elects(view_.quorum(), valid, std::max(attempt_.needed, view_.quorum().majority()));
}

// This node's request, or a vote for it, waits for a save. A new attempt would need the same saves again, and so would
// never get its votes in time.
bool Election::AwaitsSlowDisk() const {
  const bool is_latest = attempt_.epoch == view_.current_epoch || rivals_.OtherShardHasCurrentEpoch();
  if (!requested() || !is_latest || HasExpired()) return false;
  if (view_.replication.withheld_ms > attempt_.requested_ms) return true;
  std::set<NodeId> expected;
  for (const NodeView* node : view_.nodes.all())
    if (Votes(*node) && IsSaving(view_, *node)) expected.insert(node->id);
  if (expected.empty()) return false;
  expected.insert(attempt_.votes.begin(), attempt_.votes.end());
  return Elects(expected);
}

bool Election::YieldsToRival(bool manual) const {
  const auto is_better = [this](const NodeView& node) { return IsBetterSibling(node); };
  if (queued() && rivals_.AnyIsAheadInQueue(is_better)) return true;
  if (manual) return false;
  const bool has_asked = attempt_.epoch != 0 && view_.now - attempt_.requested_ms <= 2 * TimeoutMs();
  return rivals_.BetterSiblingStands(is_better) || (has_asked && rivals_.BetterSiblingKeepsAsking(is_better));
}

// A request that has collided may still win, so its votes count for as long as this node waits in the queue.
void Election::GiveUpLostRequest(bool yields) {
  const bool has_won = requested() && Elects(attempt_.votes);
  const bool may_ask_again = !yields && !has_won;
  if (queued()) {
    if (!may_ask_again && !HasExpired()) return;
    Withdraw();
    attempt_.at_ms = std::max(attempt_.at_ms, view_.now);
    return;
  }
  // Voters with a newer list have denied the request, and new voters have ignored it. But the votes that are on their
  // way may suffice, and a new request would waste them.
  if (may_ask_again && attempt_.voters_version != view_.voters().version &&
      view_.now - attempt_.requested_ms >= kAskVotersAgainMs)
    Withdraw();
  // Some voters may have missed the request, or could not vote yet. The others repeat their votes.
  const Millis patience_ms = kAskVotersAgainMs << std::min(attempt_.late_votes, kAskAgainDoublingsMax);
  const bool repeats = attempt_.prompt || manual_.primary_restarted();
  if (may_ask_again && repeats && requested() && view_.now - attempt_.requested_ms > patience_ms) {
    Withdraw();
    attempt_.timed_out_epoch = attempt_.epoch;
    // A sibling's voters deny this node for as long as an attempt lasts, so this attempt must last longer.
    if (view_.now - attempt_.sibling_asked_ms < 3 * patience_ms) attempt_.at_ms = view_.now;
  }
}

Decisions Election::Advance() {
  if (!IsReplica(view_.me()) || view_.stopping_since_ms != 0) return {};
  const NodeView* primary = view_.nodes.PrimaryOf(view_.me());
  const bool manual = manual_.MayRequestVotes();
  if (primary == nullptr || (!manual && (!Failed(*primary) || view_.options.replica_no_failover)) ||
      (primary->slot_count == 0 && !in_sync_.ShardImports() && !manual_.primary_restarted())) {
    reported_ = Obstacle::kNone;
    return {};
  }
  if (view_.options.in_group() && !Votes(view_.me()) && !manual) return {};  // it is no member
  // The restarted primary has changed its choice. Further requests would only take votes from the other replica.
  if (manual_.primary_restarted() && in_sync_.MembershipOf(view_.me()) == InSync::Membership::kOutside) return {};
  if ((!manual || manual_.primary_restarted()) && in_sync_.longer_copies().AwaitsBetterChoice())
    return Report(Obstacle::kLongerCopy);
  // Not even an operator can promote half a dataset. The loading goes on although the primary has failed.
  if (view_.replication.dataset == Dataset::kLoading) {
    Cancel();
    return Report(Obstacle::kLoading);
  }
  if (const Obstacle obstacle = manual ? Obstacle::kNone : ReasonNotToStand(*primary); obstacle != Obstacle::kNone) {
    if (obstacle == Obstacle::kLacksWrites) Cancel();  // or the next attempt would not begin when the wait ends
    return Report(obstacle);
  }

  if (AwaitsSlowDisk()) attempt_.at_ms = attempt_.requested_ms = view_.now;
  // The pause after an attempt gives the siblings a chance, but a restarted primary has chosen this replica.
  const Millis period_ms = TimeoutMs() * (manual && manual_.primary_restarted() ? 1 : 2);
  if (!scheduled() || view_.now - attempt_.at_ms > period_ms) return Schedule(*primary, manual);
  rivals_.Refresh();
  const bool awaits_turn = !manual && !attempt_.prompt && !requested() && rivals_.EarlierShardHasTurn();
  // The delay for the rank counts from the start of this shard's turn.
  if (awaits_turn) attempt_.at_ms = std::max(attempt_.at_ms, view_.now + attempt_.rank * kRankDelayMs);
  const bool yields = awaits_turn || YieldsToRival(manual);
  GiveUpLostRequest(yields);
  Decisions out = requested() || manual ? Decisions() : Reschedule();
  if (view_.now < attempt_.at_ms) {
    out.Append(Report(Obstacle::kWaitingDelay));
  } else if (HasExpired()) {
    out.Append(Report(Obstacle::kExpired));
  } else if (requested()) {
    out.Append(CountVotes(manual));
  } else if (yields) {
    attempt_.at_ms = view_.now;
    out.Append(Report(Obstacle::kWaitingRival));
  } else {
    out.Append(RequestVotes(*primary, manual));
  }
  return out;
}

Decisions Election::Schedule(const NodeView& primary, bool manual) {
  attempt_ = {.at_ms = view_.now};
  MoveTo(Phase::kScheduled);
  rivals_.OnElectionScheduled();
  if (!manual) {
    attempt_.rank = Rank();
    attempt_.prompt = VotersVoteAgain(view_.nodes.all());
    attempt_.begun_ms = view_.now;
    const Millis delay =
        attempt_.prompt ? kOffsetsReportedMs : kElectionDelayMs + static_cast<Millis>(random_() % kElectionJitterMs);
    attempt_.at_ms += delay + attempt_.rank * kRankDelayMs;
  }
  Decisions out = {Notice("Primary {} {}: standing for election in {} ms (rank #{}, offset {})", NodeName(primary),
                          manual ? "is to be replaced" : "failed", attempt_.at_ms - view_.now, attempt_.rank,
                          view_.replication.offset),
                   decide::PongToSiblings{}};  // they rank themselves by this node's offset
  if (manual) out.Add(decide::Recheck::kElection);
  return out;
}

bool Election::SiblingsHaveReported() const {
  return std::ranges::all_of(view_.nodes.all(), [this](const NodeView* node) {
    return node == &view_.me() || !IsReplica(*node) || node->primary != view_.me().primary ||
           node->is(kNoFailover | kPfail | kFail) || node->data_received_ms > attempt_.begun_ms;
  });
}

// A sibling may have reported more data since the election was scheduled.
Decisions Election::Reschedule() {
  const int rank = Rank();
  if (attempt_.prompt && rank == 0 && SiblingsHaveReported())
    attempt_.at_ms = std::min(attempt_.at_ms, std::max(view_.now, attempt_.yields_until_ms));
  if (rank <= attempt_.rank) return {};
  const Millis delay = (rank - std::exchange(attempt_.rank, rank)) * kRankDelayMs;
  attempt_.at_ms += delay;
  return {Notice("Rank is now #{}; the election is delayed by {} ms", rank, delay)};
}

Decisions Election::RequestVotes(const NodeView& primary, bool manual) {
  const bool has_collided = queued();
  MoveTo(Phase::kRequested);
  attempt_.requested_ms = view_.now;
  attempt_.votes.clear();
  attempt_.voters_version = view_.voters().version;
  attempt_.needed = view_.quorum().majority();
  attempt_.epoch = view_.current_epoch + 1;
  // Redis and Valkey know no queue, and may repeat a request at once. Only another epoch breaks the tie with them.
  // But a skip overtakes requests whose senders do not notice it, and the queue then waits a second for those.
  const auto is_of_other_vendor = [this](const NodeView* node) {
    return view_.AbilitiesOf(*node) == 0 && !Failed(*node);
  };
  const bool keeps_colliding = has_collided && ++attempt_.collisions > kCollisionsWithoutSkip;
  if (keeps_colliding && std::ranges::any_of(view_.nodes.all(), is_of_other_vendor))
    attempt_.epoch += random_() % kSkipChoices;
  // Replicas that passed on the failure of a primary that responds again could keep it failed for ever, in turns.
  const bool responds = primary.outbound_connected && primary.ping_sent_ms == 0;
  Decisions out = {Notice("Asking the {} for their votes in epoch {}; {} needed", view_.rule().noun, attempt_.epoch,
                          attempt_.needed),
                   // After so short a delay, some voters may not know of the failure yet.
                   decide::RequestVotes{.epoch = attempt_.epoch,
                                        .manual = manual,
                                        .failed = attempt_.prompt && !responds && !has_collided ? &primary : nullptr}};
  out.Append(OnVote(view_.me(), attempt_.epoch));
  return out;
}

Decisions Election::CountVotes(bool manual) {
  attempt_.needed = std::max(attempt_.needed, view_.quorum().majority());
  if (!Elects(attempt_.votes)) return Report(Obstacle::kWaitingVotes);
  const bool forced = manual && manual_.forced();
  if (!forced && !in_sync_.MayWin(attempt_.epoch, manual_.primary_restarted())) return Report(Obstacle::kWaitingVotes);

  CLUSTER_INVARIANT(requested() && !attempt_.votes.empty());
  CLUSTER_INVARIANT(view_.replication.dataset != Dataset::kLoading);
  // Rule 3 of in_sync.h: a member that has restarted wins only if its primary agrees, or has lost its data.
  CLUSTER_INVARIANT(manual || in_sync_.MembershipOf(view_.me()) != InSync::Membership::kRestarted ||
                    view_.nodes.PrimaryOf(view_.me())->volume_lost);
  Note won = Notice("Election won in epoch {}: this node is now the primary", attempt_.epoch);
  if (!manual) won.severity = Severity::kWarning;
  Decisions out = {won};
  if (!manual) out.Append(in_sync_.WarnIfNotInSync());
  out.Add(decide::TakeOver{.epoch = attempt_.epoch, .checked = !forced && !manual_.primary_restarted()});
  return out;
}

// ---- messages ----

bool Election::DependsOn(const NodeView& sender) const {
  return scheduled() && (sender.primary == view_.me().primary || rivals_.Contains(sender.id));
}

Decisions Election::OnVote(const NodeView& voter, Epoch epoch) {
  // The votes take longer than this node has waited for them.
  if (epoch <= attempt_.timed_out_epoch) {
    attempt_.timed_out_epoch = 0;
    ++attempt_.late_votes;
  }
  if (!requested() || !Votes(voter) || epoch < attempt_.epoch || !attempt_.votes.insert(voter.id).second) return {};
  return {decide::Recheck::kElection};
}

Decisions Election::OnRival(const NodeView& rival, Epoch epoch) {
  if (!IsReplica(view_.me())) return {};
  rivals_.OnRequest(rival, epoch, attempt_.epoch);
  if (!scheduled()) return {};
  if (rival.primary == view_.me().primary && !IsBetterSibling(rival)) attempt_.sibling_asked_ms = view_.now;
  const bool may_repeat = Votes(view_.me()) || VotersVoteAgain(view_.nodes.all());
  if (attempt_.phase == Phase::kRequested && epoch == attempt_.epoch && may_repeat) MoveTo(Phase::kCollided);
  return {decide::Recheck::kElection};
}

void Election::OnVotedFor(const NodeView& candidate) {
  if (candidate.primary != view_.me().primary || !scheduled()) return;
  MoveTo(Phase::kScheduled);
  attempt_.at_ms = attempt_.yields_until_ms = view_.now + kRankDelayMs;
}

}  // namespace tessera::cluster
