// How a replica takes the place of its failed primary, and how a primary votes.
//
// A replica stands only if it has caught up with its primary (copy.h), its data is recent, and its disk works.
// Otherwise it waits for a better copy, such as the primary's files, until no such copy can exist.
//
// The replica with the most data stands as soon as it has heard how much its siblings have; each of the others a second
// later than the one before it. It asks all primaries for a vote in a fresh epoch, and takes over with a majority.
//
// A primary votes once per epoch, and its vote is durable before it leaves. So does a shard, for with two votes of one
// shard two candidates could win the same epoch: who took over from a living primary leaves the voting to it until it
// knows, and one that was found failing had lost its vote with its lease.
//
// When replicas of two shards ask in the same epoch, neither may get a majority: as soon as one hears of the other,
// both ask again, one after the other. Redis leaves that to chance and waits half a second or more. So do we where a
// Redis votes, because it gives nobody a second vote for long.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kElectionDelayMs = 500;
constexpr Millis kElectionJitterMs = 500;
constexpr Millis kRankDelayMs = 1000;
constexpr Millis kOffsetsToldMs = 50;
constexpr Millis kRivalFirstMs = 100;
constexpr int kRivalDoublingsMax = 4;
constexpr Millis kAskVotersAgainMs = 1000;
constexpr Millis kAuthTimeoutMsMin = 2000;
constexpr Millis kRenotePeriodMs = 10000;
// A replaced primary loses its lease, and with it its vote, a node timeout after the majority turned to its successor.
// The second is for what is on its way.
constexpr int kPredecessorVotesTimeouts = 2;
constexpr Millis kKnownAfterManualMs = 1000;
constexpr Millis kManualElectionMs = 5000;  // for so long a manual failover may still be won
constexpr Epoch kEpochsSkippedMin = 1000;

}  // namespace

int Core::Impl::RankAmongSiblings() {
  const Copy own = OwnCopy();
  const auto comes_first = [&](const NodeView& node) {
    if (node.copy.state != CopyState::kUnknown)
      return node.id < me->id ? !IsBetter(own, node.copy) : IsBetter(node.copy, own);
    return node.offset > replication.offset || (node.offset == replication.offset && node.id < me->id);
  };
  int rank = 0;
  for (const auto& [id, node] : nodes)
    if (&node != me && IsReplica(node) && node.primary == me->primary && !node.is(kNoFailover) && !node.volume_lost &&
        in_sync.MembershipOf(node) != InSync::Membership::kOutside && comes_first(node))
      ++rank;
  return rank;
}

Core::Impl::CannotFailOver Core::Impl::ReasonNotToStand(const NodeView& primary) {
  // Whatever its age: it would answer for its primary's slots with nothing, or with keys of others.
  if (replication.dataset == Dataset::kLost) return CannotFailOver::kDataLost;
  if (copy.state() == CopyState::kForeign) return CannotFailOver::kForeignData;
  const Millis age_max =
      options.repl_ping_replica_period_ms + options.node_timeout_ms * options.replica_validity_factor;
  const InSync::Membership membership = in_sync.MembershipOf(*me);
  if (membership == InSync::Membership::kOutside) return CannotFailOver::kNotInSync;
  // No write was committed without it, however long ago it heard from its primary.
  if (membership == InSync::Membership::kMember)
    return replication.disk_fails && !primary.volume_lost ? CannotFailOver::kDiskFails : CannotFailOver::kNone;
  // A replica that caught up while its primary was still empty does not notice from nodes.conf that its files are lost.
  const bool restarted_empty =
      copy.state() == CopyState::kRestored && replication.data_offset == 0 && primary.copy.offset > 0;
  CannotFailOver flaw = CannotFailOver::kNone;
  if (membership == InSync::Membership::kRestarted) {
    flaw = CannotFailOver::kNotInSync;
  } else if (copy.state() == CopyState::kBehind || (options.in_group() && restarted_empty)) {
    flaw = CannotFailOver::kBehind;
  } else if (options.replica_validity_factor != 0 && DataAge() > age_max) {
    flaw = CannotFailOver::kDataAge;
  } else if (replication.disk_fails) {
    flaw = CannotFailOver::kDiskFails;
  }
  if (flaw == CannotFailOver::kNone || !primary.volume_lost) return flaw;
  const bool sibling_missing = std::ranges::any_of(AllNodes(), [&](const NodeView* node) {
    const bool loads = node->copy.state == CopyState::kStarting || node->copy.state == CopyState::kLoading;
    // A replica outside the in-sync set has no rank, but may have what this member has lost.
    const bool has_more = membership == InSync::Membership::kRestarted && !node->is(kNoFailover) &&
                          node->copy.of_this_shard() && node->copy.offset > replication.data_offset;
    return node != me && node->primary == primary.id && !node->volume_lost &&
           (node->data_received_ms == 0 || node->is(kPfail | kFail) || loads || has_more);
  });
  return sibling_missing || RankAmongSiblings() > 0 ? CannotFailOver::kBetterCopy : CannotFailOver::kNone;
}

bool Core::Impl::SiblingsHaveSpoken() const {
  return std::ranges::all_of(nodes, [this](const auto& entry) {
    const NodeView& node = entry.second;
    return &node == me || !IsReplica(node) || node.primary != me->primary || node.is(kNoFailover | kPfail | kFail) ||
           node.data_received_ms > election.begun_ms;
  });
}

Millis Core::Impl::DataAge() const {
  Millis age = now - replication.primary_last_io_ms;
  // The time it took to notice the failure is no fault of the data.
  return age > options.node_timeout_ms ? age - options.node_timeout_ms : age;
}

void Core::Impl::NoteCannotFailOver(CannotFailOver reason) {
  if (reason == cannot_fail_over && now - cannot_fail_over_noted_ms < kRenotePeriodMs) return;
  cannot_fail_over = reason;
  cannot_fail_over_noted_ms = now;
  const auto refuse = [this](std::string_view why, std::string_view outcome = " with the data as it is") {
    Say(Severity::kWarning, "Not standing for election: {}. A {}FAILOVER FORCE would take over{}", why,
        options.in_group() ? "" : "CLUSTER ", outcome);
  };
  switch (reason) {
    case CannotFailOver::kLoading:
      Say(Severity::kNotice, "Not standing for election before the dataset is loaded");
      return;
    case CannotFailOver::kDataLost:
      return refuse("a full synchronisation was interrupted and left this node without data", " with nothing");
    case CannotFailOver::kForeignData:
      return refuse("this node came from another shard and never synchronised with its primary");
    case CannotFailOver::kDataAge:
      return refuse("the link to the primary has been down for too long (cluster-replica-validity-factor)");
    case CannotFailOver::kBehind:
      return refuse("this node never caught up with its primary");
    case CannotFailOver::kDiskFails:
      return refuse("this node cannot write to its disk", ", and refuse writes until the disk works");
    case CannotFailOver::kBetterCopy:
      Say(Severity::kWarning,
          "Not standing for election: another replica may have a better copy. If that replica is gone for good, remove "
          "it {}",
          options.in_group() ? "from failover-group-members" : "with CLUSTER FORGET");
      return;
    case CannotFailOver::kNotInSync:
      return refuse("this node is not in the in-sync set, or has restarted since it was admitted");
    case CannotFailOver::kWaitingDelay:
      Say(Severity::kVerbose, "Waiting {} ms before asking for votes", election.at_ms - now);
      return;
    case CannotFailOver::kExpired:
      Say(Severity::kNotice, "The election for epoch {} got {} of {} votes and expired; trying again later",
          election.epoch, election.voters.size(), election.needed);
      return;
    case CannotFailOver::kWaitingVotes:
      Say(Severity::kVerbose, "Waiting for votes: {} of {} so far", election.voters.size(), election.needed);
      return;
    case CannotFailOver::kNone:
      return;
  }
}

Millis Core::Impl::ElectionTimeout() const { return std::max(options.node_timeout_ms * 2, kAuthTimeoutMsMin); }

bool Core::Impl::ElectionIsOpen() {
  const NodeView* primary = PrimaryOf(*me);
  if (primary == nullptr || now - election.at_ms > ElectionTimeout()) return false;
  return MayReplaceByHand() || (Failed(*primary) && ReasonNotToStand(*primary) == CannotFailOver::kNone);
}

void Core::Impl::HandleFailover() {
  if (!IsReplica(*me)) return;
  NodeView* primary = PrimaryOf(*me);
  const bool by_hand = MayReplaceByHand();
  if (!primary || (!by_hand && (!Failed(*primary) || options.replica_no_failover)) ||
      (primary->slot_count == 0 && !in_sync.ShardImports() && !manual.primary_restarted)) {
    cannot_fail_over = CannotFailOver::kNone;
    return;
  }
  if (options.in_group() && !Votes(*me) && !by_hand) return;  // it is no member
  // Whoever asks: half of the data would be taken for all of it. The primary's death does not end the loading.
  if (replication.dataset == Dataset::kLoading) {
    election = Election{};
    return NoteCannotFailOver(CannotFailOver::kLoading);
  }
  if (const CannotFailOver reason = by_hand ? CannotFailOver::kNone : ReasonNotToStand(*primary);
      reason != CannotFailOver::kNone)
    return NoteCannotFailOver(reason);

  const Millis auth_timeout = ElectionTimeout();
  const Millis auth_age = now - election.at_ms;
  if (election.at_ms == 0 || auth_age > auth_timeout * 2) {
    election = Election{};
    if (by_hand) {
      election.at_ms = now;
      failover_check_wanted = true;
    } else {
      election.rank = RankAmongSiblings();
      election.prompt = VotersVoteAgain(AllNodes());
      election.begun_ms = now;
      const Millis delay =
          election.prompt ? kOffsetsToldMs : kElectionDelayMs + static_cast<Millis>(rng() % kElectionJitterMs);
      election.at_ms = now + delay + election.rank * kRankDelayMs;
    }
    Say(Severity::kNotice, "Primary {} {}: standing for election in {} ms (rank #{}, offset {})", NodeName(*primary),
        by_hand ? "is to be replaced" : "failed", election.at_ms - now, election.rank, replication.offset);
    BroadcastPong(PongTo::kSiblings);  // so that they rank themselves by our offset
    return;
  }
  if (!election.requested && !by_hand) {
    // A sibling with more data may have spoken since.
    int rank = RankAmongSiblings();
    if (rank > election.rank) {
      election.at_ms += (rank - election.rank) * kRankDelayMs;
      Say(Severity::kNotice, "Rank is now #{}; the election is delayed by {} ms", rank,
          (rank - election.rank) * kRankDelayMs);
      election.rank = rank;
    }
    if (election.prompt && rank == 0 && SiblingsHaveSpoken())
      election.at_ms = std::min(election.at_ms, std::max(now, election.yields_until_ms));
  }
  if (now < election.at_ms) return NoteCannotFailOver(CannotFailOver::kWaitingDelay);
  if (auth_age > auth_timeout) return NoteCannotFailOver(CannotFailOver::kExpired);

  if (!election.requested) {
    election.requested = true;
    election.asked_ms = now;
    election.voters.clear();
    if (Votes(*me)) election.voters.insert(me->id);
    failover_check_wanted |= Votes(*me);  // its own vote may be enough
    election.needed = quorum().majority();
    election.epoch = ++current_epoch;
    // Who stands gives no vote in that epoch: its shard's may have gone to it already, by the primary it replaces.
    last_vote_epoch = current_epoch;
    WantDurableSave();
    state_check_wanted = true;
    Say(Severity::kNotice, "Asking the {} for their votes in epoch {}; {} needed", electorate.noun(), election.epoch,
        election.needed);
    if (election.prompt) DeclareFailed(*primary);  // some voters may not have heard
    in_sync.Update();                              // the voters get the candidacy before the request
    Message m = MakeMessage(MessageType::kFailoverAuthRequest);
    m.header.force_ack = by_hand;  // the primary is well: vote all the same
    Broadcast(m);
    return;
  }
  // While others hand over, their slots are nobody's here for a moment: no reason to do with fewer votes.
  election.needed = std::max(election.needed, quorum().majority());
  const auto has_voted = [this](const NodeView& voter) { return election.voters.contains(voter.id); };
  if (electorate.voters().listed() ? !quorum().Count(has_voted).reached()
                                   : static_cast<int>(election.voters.size()) < election.needed) {
    // Whoever could not hear it, or vote yet, is asked again; the others repeat their votes.
    if (election.prompt && now - election.asked_ms > kAskVotersAgainMs) election.requested = false;
    return NoteCannotFailOver(CannotFailOver::kWaitingVotes);
  }

  const bool forced = by_hand && !manual.primary_offset && !manual.primary_restarted;
  if (!forced && !in_sync.MayWin()) return NoteCannotFailOver(CannotFailOver::kWaitingVotes);

  CLUSTER_INVARIANT(election.requested && !election.voters.empty());
  CLUSTER_INVARIANT(replication.dataset != Dataset::kLoading);
  Say(Severity::kNotice, "Election won in epoch {}: this node is now the primary", election.epoch);
  if (!by_hand) in_sync.WarnIfNotInSync();
  if (!forced && !manual.primary_restarted) in_sync.OnElected();
  me->config_epoch = std::max(me->config_epoch, election.epoch);
  TakeOverPrimary();
}

void Core::Impl::TakeOverPrimary() {
  NodeView* old = PrimaryOf(*me);
  if (!IsReplica(*me) || !old) return;
  const SlotSet slots = old->slots;
  late_slots.OnPromoted(*old);
  if (!Failed(*old)) {
    predecessor = old->id;
    predecessor_votes_until_ms = now + options.node_timeout_ms * kPredecessorVotesTimeouts;
  }
  // A forced promotion with another shard's keys: they are outdated copies, and are dropped.
  if (copy.state() == CopyState::kForeign) emptied = ~slots;
  BecomeKnownPrimary(me);
  ReconcileReplication();
  for (size_t slot = FirstSlot(slots); slot < kSlotCount; slot = NextSlot(slots, slot))
    AssignSlot(static_cast<Slot>(slot), me);
  Say(Severity::kNotice, "Took over {} slots from {} with config epoch {}; announcing it to all nodes", slots.count(),
      NodeName(*old), me->config_epoch);
  UpdateState();
  WantDurableSave();
  in_sync.Update();  // the claim needs the new term beside it
  BroadcastPong(PongTo::kEverybody);
  ResetManualFailover();
  election = Election{};
}

// ---- voting ----

bool Core::Impl::PredecessorMayVote() {
  if (now >= predecessor_votes_until_ms) return false;
  const NodeView* node = Lookup(predecessor);
  return node != nullptr && IsPrimary(*node);
}

// Another shard's replica asks in the epoch in which this one does.
void Core::Impl::NoticeRival(const Received& r) {
  if (Votes(*me) && election.at_ms != 0 && r.header.current_epoch == election.epoch) {
    // Rivals that vote may need each other's votes. They go in the order of their IDs, further apart each time.
    if (std::exchange(election.requested, false)) ++election.collisions;
    const Millis delay = r.sender->id < me->id ? kRivalFirstMs << std::min(election.collisions, kRivalDoublingsMax) : 0;
    election.yields_until_ms = std::max(election.yields_until_ms, now) + delay;
    election.at_ms = election.yields_until_ms;
    failover_check_wanted = true;
    return;
  }
  if (!election.requested || !election.prompt || r.header.current_epoch != election.epoch) return;
  if (r.sender->primary == me->primary) return;
  election.requested = false;
  election.at_ms = now + (r.sender->id < me->id ? kRivalFirstMs : 0);
  failover_check_wanted = true;
}

void Core::Impl::VoteIfAllowed(const Received& r) {
  NodeView* candidate = r.sender;
  const Header& h = r.header;
  NoticeRival(r);
  if (!Votes(*me)) return;
  auto deny = [&](std::string why) {
    Say(Severity::kNotice, "No vote for {} in epoch {}: {}", NodeName(*candidate), h.current_epoch, why);
  };
  if (h.current_epoch < current_epoch) return deny(fmt::format("this node is in epoch {} already", current_epoch));
  if (last_vote_epoch == current_epoch) return deny("this node voted in that epoch already");
  if (h.voters_version < electorate.voters().version) {
    if (candidate->outbound_connected) SendPing(candidate->outbound, MessageType::kPong);
    return deny("its list of voters is outdated");
  }
  // Under the default rule a vote belongs to a shard, which may have two primaries for a moment.
  const bool for_shard = me->votes_with_slots && ServesSlots(*me);
  if (for_shard && MayBeReplaced()) return deny("this node has not reached a majority and may have been replaced");
  if (for_shard && PredecessorMayVote())
    return deny("the primary that this node replaced may have voted for their shard");
  // No majority has ended the lease of a primary that a TAKEOVER replaced. It may go on voting beyond a partition for
  // as long as it lives. The two sides never elect in the same epoch if this side leaves the next ones to the other.
  if (for_shard && std::exchange(predecessor_overruled, false) && Lookup(predecessor) != nullptr) {
    current_epoch += kEpochsSkippedMin + rng() % kEpochsSkippedMin;
    WantDurableSave();
    if (candidate->outbound_connected) SendPing(candidate->outbound, MessageType::kPong);
    return deny(
        fmt::format("the primary that this node took over from may still vote; skipping to epoch {}", current_epoch));
  }
  NodeView* primary = PrimaryOf(*candidate);
  if (IsPrimary(*candidate)) return deny("it is a primary itself");
  if (!primary) return deny("its primary is not known here");
  if (!Failed(*primary) && !h.force_ack) return deny("its primary is not failing");
  if (!h.force_ack && primary->id == me->primary && IsBetter(OwnCopy(), candidate->copy) &&
      !options.replica_no_failover && ReasonNotToStand(*primary) == CannotFailOver::kNone && now <= Lease())
    return deny("this node has more of the shard's data");
  if (!h.force_ack && in_sync.MembershipOf(*candidate) == InSync::Membership::kOutside)
    return deny("it is not in its primary's in-sync set");
  // A new primary shall have time to make itself known before its shard elects again: what it acknowledged would be
  // lost. When an operator, or the primary before it leaves, wants another one, that time is short (Valkey takes none,
  // Redis no less than otherwise).
  const bool undecided = electorate.voters().listed() && primary->config_epoch < last_vote_epoch;
  const Millis known_after_manual = undecided ? kManualElectionMs : kKnownAfterManualMs;
  const Millis known_after = h.force_ack ? known_after_manual : options.node_timeout_ms * 2;
  if (now - primary->voted_at_ms < known_after && primary->voted_for != candidate->id)
    return deny(fmt::format("a replica of the same primary got a vote {} ms ago", now - primary->voted_at_ms));
  for (size_t slot = FirstSlot(h.slots); slot < kSlotCount; slot = NextSlot(h.slots, slot)) {
    const NodeView* current = owner[slot];
    if (!current || unclaimed.test(slot) || current->config_epoch <= h.config_epoch) continue;
    return deny(
        fmt::format("slot {} has config epoch {} here, it claims {}", slot, current->config_epoch, h.config_epoch));
  }
  if (primary->id == me->primary && election.at_ms != 0) {  // give the sibling time to win
    election.requested = false;
    election.at_ms = election.yields_until_ms = now + kRankDelayMs;
  }
  primary->voted_at_ms = now;
  primary->voted_for = candidate->id;
  last_vote_epoch = current_epoch;
  WantDurableSave();  // lands before the vote below
  Say(Severity::kNotice, "Voting for {} in epoch {}", NodeName(*candidate), current_epoch);
  if (candidate->outbound_connected) SendMessage(candidate->outbound, MakeMessage(MessageType::kFailoverAuthAck));
}

void Core::Impl::CountVote(const Received& r) {
  // A vote belongs to the epoch it was given in, and a node that serves no slots has none.
  if (!election.requested || !Votes(*r.sender) || r.header.current_epoch < election.epoch) return;
  if (election.voters.insert(r.sender->id).second) failover_check_wanted = true;
}

}  // namespace tessera::cluster
