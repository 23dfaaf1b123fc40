#include "cluster/voting/electorate.h"

#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

// Nodes propose one after the other, in the order of their IDs, so that ballots rarely compete.
constexpr Millis kProposerDelayMs = 300;
constexpr Millis kBallotMs = 1000;
constexpr uint64_t kForcedVersionStep = 1000;
// With two voters the loss of either would stop both.
constexpr size_t kClusterVotersMin = 3;

}  // namespace

void Electorate::Adopt(const Voters& voters) {
  d_.lease.BeforeVotersChange(/*keep=*/voters.version - voters_.version < kForcedVersionStep);
  voters_ = voters;
  adopted_ms_ = d_.now;
  agreement_ = {};
  wanted_.reset();
  next_ballot_ms_ = 0;
  progress_.clear();
  for (NodeView* node : d_.AllNodes()) MarkVoter(*node, voters_);
  d_.state_check_wanted = d_.map_changed = true;
  d_.WantDurableSave();
  const auto describe = [](const VoterList& list) {
    return list.empty() ? std::string("the primaries") : fmt::format("{} nodes", list.size());
  };
  if (voters_.next)
    d_.Say(Severity::kNotice, "The voters are changing from {} to {} (version {})", describe(voters_.list),
           describe(*voters_.next), voters_.version);
  else
    d_.Say(Severity::kNotice, "The voters are now {}, {} this node (version {})", describe(voters_.list),
           Votes(*d_.me) ? "with" : "without", voters_.version);
}

void Electorate::OnReport(NodeView& sender, const VoterReport& report) {
  if (report.voters && report.voters->version > voters_.version) Adopt(*report.voters);
  if (sender.voters_version != voters_.version) return;
  progress_[sender.id] = {report.confirmed, report.settled};
  if (!agreement_.OnPeerState(sender.id, report.agreement)) return;
  d_.WantDurableSave();
  if (next_ballot_ms_ != 0) next_ballot_ms_ = std::max(next_ballot_ms_, d_.now + kBallotMs);
}

std::optional<VoterReport> Electorate::ReportFor(const NodeView& peer) const {
  if ((peer.abilities & kListsVoters) == 0 || InHandshake(peer)) return std::nullopt;
  if (!voters_.listed() && peer.voters_version >= voters_.version && agreement_.state().promised.round == 0)
    return std::nullopt;
  VoterReport report;
  if (peer.voters_version < voters_.version) report.voters = voters_;
  report.agreement = agreement_.state();
  report.confirmed = HasConfirmed(*d_.me);
  report.settled = IsSettled();
  return report;
}

bool Electorate::HasConfirmed(const NodeView& node) const {
  if (&node == d_.me) return d_.lease.ConfirmsVoters() && d_.in_sync.IsRecorded();
  const auto found = progress_.find(node.id);
  return found != progress_.end() && found->second.confirmed;
}

bool Electorate::IsSettled() const {
  if (!voters_.next) return false;
  if (d_.now - adopted_ms_ > d_.options.node_timeout_ms) return true;
  return std::ranges::all_of(d_.AllNodes(), [this](const NodeView* node) {
    // Under the default rule a lease needs no grant.
    const bool by_slots = node == d_.me || voters_.list.empty();
    return !(by_slots ? ServesSlots(*node) : d_.lease.IsGrantedTo(node->id)) || HasConfirmed(*node);
  });
}

std::optional<VoterChange> Electorate::ChangeTo(VoterList list) const {
  std::ranges::sort(list);
  if (voters_.next || list == voters_.list) return std::nullopt;
  Tally reachable = {.voters = static_cast<int>(list.size())};
  for (const NodeView* node : d_.AllNodes()) {
    if (list.empty() ? !ServesSlots(*node) : !std::ranges::binary_search(list, node->id)) continue;
    reachable.agreeing += IsReachable(*node) ? 1 : 0;
    reachable.voters += list.empty() ? 1 : 0;
  }
  if (!reachable.reached()) return std::nullopt;
  return VoterChange{.voters = {voters_.version + 1, voters_.list, std::move(list)}};
}

std::optional<VoterChange> Electorate::WantedInCluster() {
  if ((!voters_.listed() && !d_.options.all_vote) || d_.joining_since_ms != 0) return std::nullopt;
  VoterList list;
  size_t wanting = 0;
  bool all_able = true;
  for (const NodeView* node : d_.AllNodes()) {
    const uint16_t abilities = node == d_.me ? d_.OwnAbilities() : node->abilities;
    if (IsReachable(*node) ? (abilities & kAbstains) == 0 : node->in_voter_list) list.push_back(node->id);
    if (!IsReachable(*node)) continue;
    all_able &= (abilities & kListsVoters) != 0;
    wanting += (abilities & kWantsAllVoters) != 0 ? 1 : 0;
  }
  if (!voters_.listed()) {
    // Nodes may disagree on who the primaries are, so no majority of those can decide this.
    if (wanting < d_.nodes.size() || list.size() < kClusterVotersMin || !d_.assigned.all()) return std::nullopt;
    std::optional<VoterChange> change = ChangeTo(list);
    if (change) change->unanimous = list;
    return change;
  }
  if (!Votes(*d_.me)) return std::nullopt;
  // A new voter may not be in the node table yet.
  for (const NodeId& id : voters_.list)
    if (d_.Lookup(id) == nullptr && !d_.IsForgotten(id) && d_.now - adopted_ms_ < kForgetMs) list.push_back(id);
  if (!all_able || wanting == 0 || list.size() < kClusterVotersMin) list.clear();
  return ChangeTo(std::move(list));
}

int Electorate::Rank() const {
  return static_cast<int>(std::ranges::count_if(d_.AllNodes(), [this](const NodeView* node) {
    return node->id < d_.me->id && IsReachable(*node) && (Votes(*node) || !voters_.listed());
  }));
}

void Electorate::PingAll() {
  for (const NodeView* node : d_.AllNodes())
    if (node->outbound_connected && node->ping_sent_ms == 0 && !InHandshake(*node))
      d_.SendPing(node->outbound, MessageType::kPing);
}

void Electorate::StartAgreement() {
  if (next_ballot_ms_ == 0) next_ballot_ms_ = d_.now + Rank() * kProposerDelayMs;
  if (d_.now < next_ballot_ms_) return;
  const auto reachable = d_.quorum().Count(IsReachable);
  if (wanted_->unanimous.empty() && !reachable.reached()) return;
  // A slow network needs longer ballots.
  const auto round = static_cast<Millis>(std::min<uint64_t>(agreement_.state().promised.round, 10));
  next_ballot_ms_ = d_.now + kBallotMs * (1 + round) + static_cast<Millis>(d_.rng() % kBallotMs);
  agreement_.Prepare(d_.me->id);
  d_.WantDurableSave();
}

void Electorate::OnTick() {
  if (adopted_ms_ == 0) adopted_ms_ = d_.now;
  wanted_ = d_.options.in_group() ? d_.group.WantedVoters() : WantedInCluster();
  if (wanted_) {
    StartAgreement();
  } else {
    agreement_.Withdraw();
    next_ballot_ms_ = 0;
  }
  if (agreement_.proposing() || (voters_.next && (ServesSlots(*d_.me) || Rank() == 0))) PingAll();
}

void Electorate::AdvanceAgreement() {
  const auto supports = [this](const NodeId& id) { return agreement_.Supports(id); };
  const auto has_quorum = [&] {
    if (!wanted_->unanimous.empty()) return std::ranges::all_of(wanted_->unanimous, supports);
    return d_.quorum().Count([&](const NodeView& voter) { return supports(voter.id); }).reached();
  };
  if (!has_quorum()) return;
  if (!agreement_.state().proposal) {
    agreement_.Propose(wanted_->voters);
    d_.WantDurableSave();
  }
  if (has_quorum()) {
    const Voters decided = *agreement_.state().proposal;
    decided.version > voters_.version ? Adopt(decided) : agreement_.Withdraw();
  }
  PingAll();
}

void Electorate::OnEndOfTurn() {
  if (wanted_ && agreement_.proposing()) AdvanceAgreement();
  if (!voters_.next || adopted_ms_ == 0) return;
  const auto settled = [this](const NodeView& voter) {
    const auto found = progress_.find(voter.id);
    return &voter == d_.me ? IsSettled() : found != progress_.end() && found->second.settled;
  };
  if (!d_.quorum().CountOld(settled).reached()) return;
  Adopt({.version = voters_.version + 1, .list = *voters_.next, .next = std::nullopt, .names = voters_.names});
  d_.BroadcastPong(Core::Impl::PongTo::kEverybody);
}

uint64_t Electorate::ForcedVersion() const {
  return voters_.version + kForcedVersionStep * (1 + std::hash<NodeId>()(d_.me->id) % kForcedVersionStep);
}

void Electorate::ForceReachable() {
  Voters forced;
  forced.version = ForcedVersion();
  for (const NodeView* node : d_.AllNodes())
    if (IsReachable(*node)) forced.list.push_back(node->id);
  d_.Say(Severity::kWarning,
         "Making the {} reachable nodes the only voters (user request). If the other nodes are running, they may "
         "accept writes too",
         forced.list.size());
  if (std::ranges::all_of(forced.list, [this](const NodeId& id) { return !d_.group.NameOf(id).empty(); }))
    forced.names = d_.me->member.list_digest;
  Adopt(forced);
  PingAll();
}

void Electorate::Reset() {
  d_.lease.BeforeVotersChange(/*keep=*/false);
  voters_ = {};
  agreement_ = {};
  wanted_.reset();
  progress_.clear();
  MarkVoter(*d_.me, voters_);
}

void Electorate::AppendVariables(std::string& text) const {
  if (voters_.version != 0) text += " voters " + voters_.Text();
  if (agreement_.state().promised.round != 0) text += " votersAgreement " + agreement_.state().Text();
}

bool Electorate::ParseVariable(std::string_view name, std::string_view value) {
  if (name == "voters") {
    const std::optional<Voters> voters = Voters::Parse(value);
    if (voters) voters_ = *voters;
    return voters.has_value();
  }
  if (name != "votersAgreement") return true;
  const std::optional<AgreementState> state = AgreementState::Parse(value);
  if (state) agreement_ = Agreement(*state);
  return state.has_value();
}

}  // namespace tessera::cluster
