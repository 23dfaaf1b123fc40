#include "cluster/voting/agreement.h"

#include <algorithm>

#include "cluster/base/invariant.h"

namespace tessera::cluster {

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
