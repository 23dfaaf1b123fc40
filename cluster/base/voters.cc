#include "cluster/base/voters.h"

#include <algorithm>

#include <fmt/core.h>

#include "cluster/base/invariant.h"
#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

std::string ListText(const VoterList& list) {
  std::string text;
  for (const NodeId& id : list) text += (text.empty() ? "" : ",") + id.str();
  return text;
}

bool ParseList(std::string_view text, VoterList& list) {
  for (const std::string_view id : Split(text, ',', true)) {
    if (!NodeId::IsValid(id) || (!list.empty() && NodeId(id) <= list.back())) return false;
    list.emplace_back(id);
  }
  return true;
}

std::string BallotText(const Ballot& ballot) { return fmt::format("{}.{}", ballot.round, ballot.proposer.view()); }

bool ParseBallot(std::string_view text, Ballot& ballot) {
  const auto parts = Split(text, '.', false);
  if (parts.size() != 2 || !ParseNumber(parts[0], ballot.round)) return false;
  if (ballot.round == 0) return parts[1].empty();
  if (!NodeId::IsValid(parts[1])) return false;
  ballot.proposer = NodeId(parts[1]);
  return true;
}

}  // namespace

std::string Voters::Text() const {
  return fmt::format("{}:{}:{}{}", version, names, ListText(list), next ? ">" + ListText(*next) : "");
}

std::optional<Voters> Voters::Parse(std::string_view text) {
  const auto parts = Split(text, ':', false);
  Voters voters;
  if (parts.size() != 3 || !ParseNumber(parts[0], voters.version) || !ParseNumber(parts[1], voters.names))
    return std::nullopt;
  const auto lists = Split(parts[2], '>', false);
  if (lists.size() > 2 || !ParseList(lists[0], voters.list)) return std::nullopt;
  if (lists.size() == 2 && !ParseList(lists[1], voters.next.emplace())) return std::nullopt;
  return voters;
}

std::string AgreementState::Text() const {
  return fmt::format("{}/{}/{}/{}/{}", BallotText(promised), BallotText(accepted_in), accepted.Text(),
                     BallotText(ballot), proposal ? proposal->Text() : "");
}

std::optional<AgreementState> AgreementState::Parse(std::string_view text) {
  const auto parts = Split(text, '/', false);
  AgreementState state;
  if (parts.size() != 5 || !ParseBallot(parts[0], state.promised) || !ParseBallot(parts[1], state.accepted_in) ||
      !ParseBallot(parts[3], state.ballot))
    return std::nullopt;
  const std::optional<Voters> accepted = Voters::Parse(parts[2]);
  state.proposal = Voters::Parse(parts[4]);
  if (!accepted || (!state.proposal && !parts[4].empty())) return std::nullopt;
  state.accepted = *accepted;
  return state;
}

Agreement::Agreement(const AgreementState& saved) : own_(saved) { Withdraw(); }

void Agreement::Prepare(const NodeId& self) {
  uint64_t round = own_.promised.round;
  for (const auto& [id, peer] : peers_) round = std::max(round, peer.promised.round);
  own_.promised = own_.ballot = {round + 1, self};
  own_.proposal.reset();
}

void Agreement::Propose(const Voters& wanted) {
  CLUSTER_INVARIANT(proposing() && own_.promised == own_.ballot && !own_.proposal);
  const AgreementState* latest = &own_;
  for (const auto& [id, peer] : peers_)
    if (peer.promised == own_.ballot && peer.accepted_in > latest->accepted_in) latest = &peer;
  own_.proposal = latest->accepted_in.round != 0 ? latest->accepted : wanted;
  own_.accepted = *own_.proposal;
  own_.accepted_in = own_.ballot;
}

void Agreement::Withdraw() {
  own_.ballot = {};
  own_.proposal.reset();
}

bool Agreement::OnPeerState(const NodeId& peer, const AgreementState& state) {
  peers_[peer] = state;
  if (state.ballot.round == 0 || state.ballot.proposer != peer || state.ballot < own_.promised) return false;
  const bool accepts = state.proposal && own_.accepted_in != state.ballot;
  if (!accepts && own_.promised == state.ballot) return false;
  Withdraw();
  own_.promised = state.ballot;
  if (accepts) {
    own_.accepted_in = state.ballot;
    own_.accepted = *state.proposal;
  }
  return true;
}

bool Agreement::Supports(const NodeId& node) const {
  if (node == own_.ballot.proposer) return true;
  const auto peer = peers_.find(node);
  if (!proposing() || peer == peers_.end()) return false;
  return (own_.proposal ? peer->second.accepted_in : peer->second.promised) == own_.ballot;
}

}  // namespace tessera::cluster
