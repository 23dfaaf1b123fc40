#include "cluster/voting/exclusive_lease.h"

#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kUnlimitedMs = INT64_MAX / 2;
// After this long without grants, a new primary refuses requests instead of holding them back.
constexpr Millis kPendingMsMax = 1000;
constexpr Millis kPauseMarginMs = 100;
// The holder gives up this fraction of its lease, which allows each clock to drift by 1.5 %.
constexpr int kDriftDivisor = 32;

}  // namespace

// ---- as the holder ----

Millis ExclusiveLease::Duration() const {
  const Millis timeout = std::min(d_.options.node_timeout_ms, kLeaseMsMax);
  return timeout - timeout / kDriftDivisor;
}

// A group is one shard, even while its members have different shard IDs.
NodeId ExclusiveLease::OwnShard() const { return d_.options.in_group() ? NodeId() : d_.me->shard_id; }

Millis ExclusiveLease::GrantedUntilMs() const {
  return d_.quorum().MajorityValue([this](const NodeView& voter) {
    if (&voter == d_.me) return grants_.IsFreeFor(d_.now, OwnShard(), voter.id) ? d_.now + Duration() : 0;
    // While the default rule counts too, its voters may be nodes that know no grants.
    return voter.in_voter_list || voter.in_next_voter_list ? voter.granted_until_ms : kUnlimitedMs;
  });
}

Millis ExclusiveLease::until_ms() const {
  if (!d_.electorate.voters().listed() || !ServesSlots(*d_.me)) return kUnlimitedMs;
  return term_ == 0 ? 0 : std::max({GrantedUntilMs(), earlier_grants_until_ms_, pending_until_ms_});
}

Millis ExclusiveLease::RenewedMs(const NodeView& voter) const {
  if (term_ == 0 || (!voter.in_voter_list && !voter.in_next_voter_list)) return voter.answered_ms;
  return std::min(voter.answered_ms, voter.granted_until_ms - Duration());
}

void ExclusiveLease::TrackRole() {
  const bool at_start = !std::exchange(role_known_, true);
  if (ServesSlots(*d_.me) == (term_ != 0)) return;
  for (NodeView* node : d_.AllNodes()) node->granted_until_ms = 0;
  earlier_grants_until_ms_ = 0;
  if (term_ != 0) {
    term_ = 0;
    return EndPending();
  }
  term_ = terms_() | 1;
  if (!d_.electorate.voters().listed() || at_start) return;
  pending_until_ms_ = d_.now + kPendingMsMax;
  d_.Emit(PauseWrites{pending_until_ms_ + kPauseMarginMs});
  for (const NodeView* node : d_.AllNodes())
    if (Votes(*node) && node->outbound_connected) d_.SendPing(node->outbound, MessageType::kPing);
}

void ExclusiveLease::EndPending() {
  if (std::exchange(pending_until_ms_, 0) == 0) return;
  if (d_.manual.replica == nullptr && !d_.leaving.writes_held) d_.Emit(ResumeWrites{});
  d_.state_check_wanted = d_.doubt_check_wanted = d_.map_changed = true;
}

void ExclusiveLease::BeforeVotersChange(bool keep) {
  const Millis answers = keep ? d_.Lease() : 0;
  const Millis grants = d_.electorate.voters().listed() ? GrantedUntilMs() : answers;
  earlier_answers_until_ms_ = answers;
  earlier_grants_until_ms_ = keep && term_ != 0 ? std::min(answers, std::max(grants, earlier_grants_until_ms_)) : 0;
}

bool ExclusiveLease::ConfirmsVoters() const { return d_.now > earlier_grants_until_ms_; }

// ---- as a voter ----

bool ExclusiveLease::IsGrantedTo(const NodeId& holder) const { return grants_.IsHeldBy(d_.now, holder); }

void ExclusiveLease::OnHeader(const Header& header) {
  if (header.primary.empty() && header.slots.any()) return;
  waiting_.erase(header.sender);
  if (grants_.Release(header.sender, header.config_epoch)) d_.WantSave();
}

bool ExclusiveLease::MayGrant(const NodeView& holder, const NodeId& shard) const {
  if (!ServesSlots(holder) || d_.SuccessorOf(holder) != nullptr) return false;
  return !(ServesSlots(*d_.me) && shard == OwnShard()) && grants_.IsFreeFor(d_.now, shard, holder.id);
}

// ---- both ----

void ExclusiveLease::OnReport(NodeView& sender, const Extensions& extensions) {
  const VoterReport& report = *extensions.voters;
  if (report.request && extensions.shard_id)
    waiting_[sender.id] = {*report.request, d_.options.in_group() ? NodeId() : *extensions.shard_id};
  if (!report.grant || term_ == 0 || report.grant->term != term_) return;
  if (sender.voters_version > d_.electorate.voters().version) return;
  sender.granted_until_ms = std::max(sender.granted_until_ms, std::min(report.grant->until_ms, d_.now + Duration()));
  if (!d_.state_ok) d_.state_check_wanted = true;
}

void ExclusiveLease::AddTo(VoterReport& report, const NodeView& peer, MessageType type) {
  // Only pings carry a request, or two primaries would answer each other for ever.
  if (type == MessageType::kPing && term_ != 0 && ServesSlots(*d_.me))
    report.request = {term_, d_.now + Duration(), std::min(d_.options.node_timeout_ms, kLeaseMsMax)};
  const auto found = waiting_.find(peer.id);
  if (found == waiting_.end() || !MayGrant(peer, found->second.shard)) return;
  const auto& [request, shard] = found->second;
  if (grants_.Grant(d_.now, shard, peer.id, peer.config_epoch, request.duration_ms)) d_.WantDurableSave();
  report.grant = request;
  waiting_.erase(found);
}

void ExclusiveLease::OnEndOfTurn() {
  TrackRole();
  if (pending() && (d_.now > pending_until_ms_ || d_.now <= GrantedUntilMs())) EndPending();
  if (earlier_answers_until_ms_ != 0) {
    const Millis earlier = std::exchange(earlier_answers_until_ms_, 0);
    const bool needs_grants = term_ != 0 && d_.electorate.voters().listed();
    const Millis renewed = std::min(d_.Lease(), needs_grants ? GrantedUntilMs() : kUnlimitedMs);
    if (d_.now > earlier || renewed >= std::min(earlier, d_.now + Duration() / 2)) {
      earlier_grants_until_ms_ = 0;
      d_.state_check_wanted = d_.map_changed = true;
    } else {
      earlier_answers_until_ms_ = earlier;
    }
  }
  // A request may have become grantable since its ping was answered.
  for (auto it = waiting_.begin(); it != waiting_.end();) {
    const auto current = it++;
    const NodeView* holder = d_.Lookup(current->first);
    // Without a report no pong carries the grant, and two such nodes would answer each other for ever.
    if (holder == nullptr || !d_.electorate.ReportFor(*holder))
      waiting_.erase(current);
    else if (holder->outbound_connected && MayGrant(*holder, current->second.shard))
      d_.SendPing(holder->outbound, MessageType::kPong);
  }
}

void ExclusiveLease::AppendVariables(std::string& text) const {
  if (const std::string grants = grants_.Text(); !grants.empty() && d_.electorate.voters().listed())
    text += " granted " + grants;
}

bool ExclusiveLease::ParseVariable(std::string_view name, std::string_view value) {
  return name != "granted" || grants_.Parse(d_.now, value);
}

}  // namespace tessera::cluster
