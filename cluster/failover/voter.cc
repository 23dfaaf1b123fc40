#include "cluster/failover/voter.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster {
namespace {

// A replaced primary loses its lease, and with it its vote, a node timeout after the majority turned to its successor.
// The second timeout is for messages that are on their way.
constexpr int kPredecessorVotesTimeouts = 2;
constexpr int kWinnerKnownTimeouts = 2;
constexpr Millis kManualWinnerKnownMs = 1000;
constexpr Epoch kEpochsSkippedMin = 1000;

}  // namespace

Voter::Vote Voter::LastVoteToReplace(const NodeView& primary) const {
  const auto found = votes_.find(primary.id);
  return found != votes_.end() ? found->second : Vote();
}

bool Voter::MayHaveElectedOwnReplica() const {
  const NodeView& me = view_.me();
  // The candidate may have asked to replace an earlier primary of this shard.
  return std::ranges::any_of(votes_, [&](const auto& entry) {
    const auto& [replaced, vote] = entry;
    const NodeView* primary = view_.nodes.Find(replaced);
    return primary != nullptr && primary->shard_id == me.shard_id && vote.candidate != me.id &&
           view_.now - vote.at_ms <= view_.options.node_timeout_ms * kWinnerKnownTimeouts;
  });
}

bool Voter::HasVotedForOwnReplica(const NodeId& replica, Millis since_ms) const {
  const Vote vote = LastVoteToReplace(view_.me());
  return vote.candidate == replica && vote.at_ms >= since_ms;
}

bool Voter::AwaitsPrimaryOf(const NodeView& candidate, const Header& request) const {
  const NodeView* primary = view_.nodes.PrimaryOf(candidate);
  const bool is_asynchronous = in_sync_.MembershipOf(candidate) == InSync::Membership::kNotNeeded;
  return primary != nullptr && Failed(*primary) && !request.force_ack && is_asynchronous &&
         primary_wait_.MustWait(*primary, request);
}

std::string Voter::ObjectionTo(const NodeView& candidate, const Header& request) const {
  const NodeView* primary = view_.nodes.PrimaryOf(candidate);
  if (IsPrimary(candidate)) return "it is a primary itself";
  if (primary == nullptr) return "its primary is not known here";
  if (!request.force_ack) {
    if (!Failed(*primary)) return "its primary is not failing";
    if (primary->id == view_.me().primary && IsBetter(copy_.Current(), candidate.copy) &&
        !view_.options.replica_no_failover && election_.MayStand(*primary) && lease_.MajorityAnswers())
      return "this node has more of the shard's data";
    if (in_sync_.MembershipOf(candidate) == InSync::Membership::kOutside)
      return "it is not in its primary's in-sync set";
  }
  // A winner needs time to become known before its shard elects again, or its acknowledged writes would be lost. For a
  // manual failover that time is short. Valkey allows none, and Redis as much as otherwise.
  const bool undecided = view_.rule().awaits_slow_winner && primary->config_epoch < last_vote_epoch_;
  const Millis usual_wait_ms = view_.options.node_timeout_ms * kWinnerKnownTimeouts;
  const Millis slow_winner_ms =
      std::max(kManualFailoverTimeoutMs, std::min(view_.options.failover.manual_timeout_ms, usual_wait_ms));
  const Millis manual_wait_ms = undecided ? slow_winner_ms : kManualWinnerKnownMs;
  const Millis wait_ms = request.force_ack ? manual_wait_ms : usual_wait_ms;
  if (const Vote last = LastVoteToReplace(*primary); view_.now - last.at_ms < wait_ms && last.candidate != candidate.id)
    return fmt::format("a replica of the same primary got a vote {} ms ago", view_.now - last.at_ms);
  for (size_t slot = FirstSlot(request.slots); slot < kSlotCount; slot = NextSlot(request.slots, slot)) {
    const NodeView* owner = view_.owner[slot];
    if (owner != nullptr && !view_.unclaimed.test(slot) && owner->config_epoch > request.config_epoch)
      return fmt::format("slot {} has config epoch {} here, it claims {}", slot, owner->config_epoch,
                         request.config_epoch);
  }
  return {};
}

Decisions Voter::OnRequest(const NodeView& candidate, const Header& request) {
  const NodeView& me = view_.me();
  const Epoch epoch = view_.current_epoch;
  if (!Votes(me)) return {};
  const auto denial = [&](std::string_view why) {
    return Notice("No vote for {} in epoch {}: {}", NodeName(candidate), request.current_epoch, why);
  };
  if (request.current_epoch < epoch) return {denial(fmt::format("this node is in epoch {} already", epoch))};
  if (last_vote_epoch_ == epoch) return {denial("this node voted in that epoch already")};
  // Redis and Valkey send no version. They count the primaries, which is right whenever no voters are listed.
  const bool counts_primaries_rightly = (candidate.abilities & kListsVoters) == 0 && !view_.voters().listed();
  if (request.voters_version < view_.voters().version && !counts_primaries_rightly)
    return {decide::Pong{&candidate}, denial("its list of voters is outdated")};
  if (me.votes_with_slots && ServesSlots(me)) {
    const NodeView* predecessor = view_.nodes.Find(predecessor_);
    if (lease_.MayBeReplaced()) return {denial("this node has not reached a majority and may have been replaced")};
    if (predecessor != nullptr && IsPrimary(*predecessor) && HasJustReplaced(predecessor_))
      return {denial("the primary that this node replaced may have voted for their shard")};
    // No majority has ended the lease of a primary that a TAKEOVER replaced, so it may go on voting beyond a partition.
    // The two sides never elect in the same epoch if this side leaves the next epochs to the other.
    if (std::exchange(predecessor_overruled_, false) && predecessor != nullptr) {
      const Epoch skipped = kEpochsSkippedMin + random_() % kEpochsSkippedMin;
      return {decide::SkipEpochs{skipped}, decide::Pong{&candidate},
              denial(fmt::format("the primary that this node took over from may still vote; skipping to epoch {}",
                                 epoch + skipped))};
    }
  }
  if (AwaitsPrimaryOf(candidate, request))
    return {decide::Pong{&candidate}, denial("it lacks writes of its primary, which may still return")};
  if (const std::string objection = ObjectionTo(candidate, request); !objection.empty()) return {denial(objection)};
  votes_[candidate.primary] = {candidate.id, view_.now};
  last_vote_epoch_ = epoch;
  return {decide::Save::kDurably, Notice("Voting for {} in epoch {}", NodeName(candidate), epoch),
          decide::GiveVote{&candidate}};
}

// ---- the predecessor ----

void Voter::OnPromoted(const NodeView& old_primary) {
  if (Failed(old_primary)) return;
  predecessor_ = old_primary.id;
  predecessor_votes_until_ms_ = view_.now + view_.options.node_timeout_ms * kPredecessorVotesTimeouts;
}

void Voter::OnTakeover(const NodeView& old_primary) {
  predecessor_ = old_primary.id;
  predecessor_overruled_ = true;
}

Decisions Voter::OnHeader(const Header& header) {
  if (header.sender != predecessor_ || !(HasJustReplaced(predecessor_) || predecessor_overruled_)) return {};
  if (header.slots.any() && header.primary.empty()) return {};
  // It knows that it was replaced. Until then it may have given this shard's vote, in any epoch up to its own.
  predecessor_votes_until_ms_ = 0;
  predecessor_overruled_ = false;
  last_vote_epoch_ = std::max(last_vote_epoch_, header.current_epoch);
  return {decide::Save::kBeforeActing};
}

void Voter::AppendVariables(std::string& text) const {
  if (predecessor_overruled_ && view_.nodes.Find(predecessor_) != nullptr) text += " overruled " + predecessor_.str();
}

void Voter::ParseVariable(std::string_view name, std::string_view value) {
  if (name != "overruled" || !NodeId::IsValid(value)) return;
  if (const NodeView* node = view_.nodes.Find(NodeId(value))) OnTakeover(*node);
}

}  // namespace tessera::cluster
