#include "cluster/voting/electorate.h"

#include <algorithm>
#include <utility>

#include "cluster/voting/spread.h"

namespace tessera::cluster {
namespace {

// Nodes propose one after the other, in the order of their IDs, so that ballots rarely compete.
constexpr Millis kProposerDelayMs = 300;
constexpr Millis kBallotMs = 1000;
constexpr uint64_t kForcedVersionStep = 1000;
constexpr Millis kSpreadPeriodMs = 500;

// A slow network or disk needs longer ballots.
Millis BallotMs(uint64_t round) { return kBallotMs * static_cast<Millis>(std::clamp<uint64_t>(round, 1, 11)); }

}  // namespace

// ---- the wanted list ----

std::optional<VoterChange> Electorate::ChangeTo(VoterList list) const {
  const Voters& voters = view_.voters();
  std::ranges::sort(list);
  if (voters.next || list == voters.list) return std::nullopt;
  Tally reachable = {.voters = static_cast<int>(list.size())};
  for (const NodeView* node : view_.nodes.all()) {
    if (list.empty() ? !ServesSlots(*node) : !std::ranges::binary_search(list, node->id)) continue;
    reachable.agreeing += IsReachable(*node) ? 1 : 0;
    reachable.voters += list.empty() ? 1 : 0;
  }
  if (!reachable.reached()) return std::nullopt;
  return VoterChange{.voters = {voters.version + 1, voters.list, std::move(list)}};
}

std::optional<VoterChange> Electorate::WantedInCluster() {
  const Voters& voters = view_.voters();
  if (voters.listed() ? !Votes(view_.me()) : !view_.options.all_vote && !view_.me().placement) return std::nullopt;
  VoterList list;
  size_t wanting = 0;
  bool all_able = true;
  for (const NodeView* node : view_.nodes.all()) {
    const uint16_t abilities = view_.AbilitiesOf(*node);
    if (IsReachable(*node) ? (abilities & kAbstains) == 0 : node->in_voter_list) list.push_back(node->id);
    if (!IsReachable(*node)) continue;
    all_able &= (abilities & kListsVoters) != 0;
    wanting += (abilities & kWantsAllVoters) != 0 ? 1 : 0;
  }
  if (wanting == 0 && all_able && view_.me().placement) return WantedSpread(list);
  if (!voters.listed()) {
    // Nodes may disagree on who the primaries are, so no majority of those can decide this.
    if (wanting < view_.nodes.size() || list.size() < kClusterVotersMin || !view_.assigned.all()) return std::nullopt;
    std::optional<VoterChange> change = ChangeTo(list);
    if (change) change->unanimous = list;
    return change;
  }
  // A new voter may not be in the node table yet.
  for (const NodeId& id : voters.list)
    if (view_.nodes.Find(id) == nullptr && !view_.IsForgotten(id) && view_.now - adopted_ms() < kForgetMs)
      list.push_back(id);
  if (!all_able || wanting == 0 || list.size() < kClusterVotersMin) list.clear();
  return ChangeTo(std::move(list));
}

std::optional<VoterChange> Electorate::WantedSpread(const VoterList& members) {
  if (!wanted_ && view_.now < next_spread_ms_) return std::nullopt;
  next_spread_ms_ = view_.now + kSpreadPeriodMs;
  const Voters& voters = view_.voters();
  std::vector<PossibleVoter> possible;
  size_t primaries = 0;
  bool any_is_down = false, all_spread = true;
  for (const NodeView* node : view_.nodes.all()) {
    primaries += ServesSlots(*node) ? 1 : 0;
    if (!IsReachable(*node)) {
      // The list is chosen after the failovers, and from nodes whose state is known.
      const bool is_down = node->gone || node->is(kPfail | kFail);
      if (ServesSlots(*node) || (!is_down && !InHandshake(*node))) return std::nullopt;
      any_is_down |= is_down;
    } else if (node->placement && (view_.AbilitiesOf(*node) & kAbstains) == 0) {
      possible.push_back({node->id, *node->placement, ServesSlots(*node), node->in_voter_list});
    } else if (!node->placement) {
      all_spread &= voters.listed() && !ServesSlots(*node) && !IsReplica(*node);  // a new node may lack the shape
    }
  }
  const auto may_be_new = [this](const NodeId& id) {
    return view_.nodes.Find(id) == nullptr && !view_.IsForgotten(id) && view_.now - adopted_ms() < kForgetMs;
  };
  if (!view_.assigned.all() || std::ranges::any_of(voters.list, may_be_new)) return std::nullopt;
  if (!voters.listed() && any_is_down) return std::nullopt;
  VoterList list = all_spread ? SpreadVoters(std::move(possible), primaries, any_is_down) : VoterList();
  if (list.empty() && all_spread && any_is_down) return std::nullopt;
  std::optional<VoterChange> change = ChangeTo(std::move(list));
  if (change && !voters.listed()) change->unanimous = members;  // as in WantedInCluster
  return change;
}

uint64_t Electorate::ForcedVersion() const {
  return view_.voters().version + kForcedVersionStep * (1 + std::hash<NodeId>()(view_.me().id) % kForcedVersionStep);
}

bool Electorate::IsForced(const Voters& next) const {
  return next.version - view_.voters().version >= kForcedVersionStep;
}

Decisions Electorate::ForceReachable(uint64_t names) const {
  Voters forced = {.version = ForcedVersion(), .names = names};
  for (const NodeView* node : view_.nodes.all())
    if (IsReachable(*node)) forced.list.push_back(node->id);
  Decisions out = {Warning("Making the {} reachable nodes the only voters (user request). If the other nodes are "
                           "running, they may accept writes too",
                           forced.list.size()),
                   decide::AdoptVoters{forced}};
  out.Append(PingAll());
  return out;
}

// ---- the agreement ----

int Electorate::Rank() const {
  return static_cast<int>(std::ranges::count_if(view_.nodes.all(), [this](const NodeView* node) {
    return node->id < view_.me().id && IsReachable(*node) && (Votes(*node) || !view_.voters().listed());
  }));
}

Decisions Electorate::PingAll() const {
  Decisions out;
  for (const NodeView* node : view_.nodes.all())
    if (!InHandshake(*node)) out.Add(decide::Ping{node});
  return out;
}

Decisions Electorate::PingVoters() const {
  Decisions out;
  for (const NodeView* node : view_.nodes.all())
    if (Votes(*node)) out.Add(decide::Ping{node});
  return out;
}

Decisions Electorate::StartAgreement() {
  if (next_ballot_ms_ == 0) next_ballot_ms_ = view_.now + Rank() * kProposerDelayMs;
  if (view_.now < next_ballot_ms_) return {};
  if (wanted_->unanimous.empty() && !view_.quorum().Count(IsReachable).reached()) return {};
  next_ballot_ms_ =
      view_.now + BallotMs(agreement_.state().promised.round + 1) + static_cast<Millis>(random_() % kBallotMs);
  agreement_.Prepare(view_.me().id);
  return {decide::Save::kDurably};
}

Decisions Electorate::OnTick(std::optional<VoterChange> wanted) {
  adopted_ms_ = adopted_ms();
  wanted_ = std::move(wanted);
  Decisions out;
  if (wanted_) {
    out = StartAgreement();
  } else {
    agreement_.Withdraw();
    next_ballot_ms_ = 0;
  }
  // During a change, the first voter spreads the list, and each primary gets its lease from both lists.
  if (agreement_.proposing() || (view_.voters().next && Votes(view_.me()) && Rank() == 0)) {
    out.Append(PingAll());
  } else if (view_.voters().next && ServesSlots(view_.me())) {
    out.Append(PingVoters());
  }
  return out;
}

Decisions Electorate::AdvanceAgreement() {
  if (!wanted_ || !agreement_.proposing()) return {};
  const auto supports = [this](const NodeId& id) { return agreement_.Supports(id); };
  const auto has_quorum = [&] {
    if (!wanted_->unanimous.empty()) return std::ranges::all_of(wanted_->unanimous, supports);
    return view_.quorum().Count([&](const NodeView& voter) { return supports(voter.id); }).reached();
  };
  if (!has_quorum()) return {};
  Decisions out;
  if (!agreement_.state().proposal) {
    agreement_.Propose(wanted_->voters);
    out.Add(decide::Save::kDurably);
  }
  if (has_quorum()) {
    const Voters& decided = *agreement_.state().proposal;
    decided.version > view_.voters().version ? out.Add(decide::AdoptVoters{decided}) : agreement_.Withdraw();
  }
  out.Append(PingAll());
  return out;
}

Decisions Electorate::OnAdopted() {
  Reset();
  adopted_ms_ = view_.now;
  next_ballot_ms_ = 0;
  const Voters& voters = view_.voters();
  const auto describe = [](const VoterList& list) {
    return list.empty() ? std::string("the primaries") : fmt::format("{} nodes", list.size());
  };
  return {decide::Recheck::kState, decide::Recheck::kRouting, decide::Save::kDurably,
          voters.next ? Notice("The voters are changing from {} to {} (version {})", describe(voters.list),
                               describe(*voters.next), voters.version)
                      : Notice("The voters are now {}, {} this node (version {})", describe(voters.list),
                               Votes(view_.me()) ? "with" : "without", voters.version)};
}

void Electorate::Reset() {
  agreement_ = {};
  wanted_.reset();
  progress_.clear();
  others_confirmed_ = false;
}

// ---- the end of a change ----

Electorate::Progress Electorate::ProgressOf(const NodeView& node) const {
  const auto found = progress_.find(node.id);
  return found != progress_.end() ? found->second : Progress();
}

Electorate::Progress Electorate::OwnProgress(bool recorded) const {
  const bool confirmed = !lease_.HasGrantsOfEarlierVoters() && recorded;
  const bool all_confirmed = others_confirmed_ && (confirmed || !ServesSlots(view_.me()));
  const bool expired = view_.now - adopted_ms_ > view_.options.node_timeout_ms;
  return {confirmed, view_.voters().next && (expired || all_confirmed)};
}

Decisions Electorate::EndChangeIfSettled(bool recorded) {
  const Voters& voters = view_.voters();
  if (!voters.next || adopted_ms_ == 0) return {};
  others_confirmed_ = std::ranges::all_of(view_.nodes.all(), [&](const NodeView* node) {
    if (node == &view_.me()) return true;
    // Under the default rule a lease needs no grant.
    const bool has_lease = voters.list.empty() ? ServesSlots(*node) : grantor_.IsGrantedTo(node->id);
    return !has_lease || ProgressOf(*node).confirmed;
  });
  const auto settled = [&](const NodeView& voter) {
    return (&voter == &view_.me() ? OwnProgress(recorded) : ProgressOf(voter)).settled;
  };
  if (!view_.quorum().CountOld(settled).reached()) return {};
  const Voters next = {.version = voters.version + 1, .list = *voters.next, .names = voters.names};
  Decisions out = {decide::AdoptVoters{next}};
  if (Votes(view_.me())) out.Add(decide::PongToAll{});
  return out;
}

// ---- the bus and nodes.conf ----

bool Electorate::ReportsTo(const NodeView& peer) const {
  if ((peer.abilities & kListsVoters) == 0 || InHandshake(peer)) return false;
  const Voters& voters = view_.voters();
  return voters.listed() || peer.voters_version < voters.version || agreement_.state().promised.round != 0;
}

VoterReport Electorate::ReportFor(const NodeView& peer, bool recorded) const {
  const Progress own = OwnProgress(recorded);
  VoterReport report = {.agreement = agreement_.state(), .confirmed = own.confirmed, .settled = own.settled};
  if (peer.voters_version < view_.voters().version) report.voters = view_.voters();
  return report;
}

Decisions Electorate::OnReport(const NodeView& sender, const VoterReport& report) {
  if (sender.voters_version != view_.voters().version) return {};
  progress_[sender.id] = {report.confirmed, report.settled};
  if (!agreement_.OnPeerState(sender.id, report.agreement)) return {};
  if (next_ballot_ms_ != 0)
    next_ballot_ms_ = std::max(next_ballot_ms_, view_.now + BallotMs(agreement_.state().promised.round));
  return {decide::Save::kDurably};
}

void Electorate::AppendVariables(std::string& text) const {
  if (agreement_.state().promised.round != 0) text += " votersAgreement " + agreement_.state().Text();
}

bool Electorate::ParseVariable(std::string_view name, std::string_view value) {
  if (name != "votersAgreement") return true;
  const std::optional<AgreementState> state = AgreementState::Parse(value);
  if (state) agreement_ = Agreement(*state);
  return state.has_value();
}

}  // namespace tessera::cluster
