// How the voters agree on their next list (base/voters.h). Values only.
//
// Paxos needs no messages of its own here. Each node attaches its whole AgreementState to its pings and pongs, so
// messages may be lost, repeated or reordered.
#pragma once

#include <map>

#include "cluster/base/voters.h"

namespace tessera::cluster {

// Single-decree Paxos. The caller starts a new instance for each version, and decides which nodes form a quorum.
class Agreement {
 public:
  Agreement() = default;
  explicit Agreement(const AgreementState& saved);

  const AgreementState& state() const { return own_; }
  bool proposing() const { return own_.ballot.round != 0; }

  // Starts the first phase with a ballot above all that this node has seen.
  void Prepare(const NodeId& self);
  // Starts the second phase, once a quorum has promised. A value that may have been decided replaces `wanted`.
  void Propose(const Voters& wanted);
  void Withdraw();
  // Returns true if this node has promised or accepted something new.
  bool OnPeerState(const NodeId& peer, const AgreementState& state);

  // Whether `node` has answered the current phase of this node's ballot.
  bool Supports(const NodeId& node) const;

 private:
  AgreementState own_;
  std::map<NodeId, AgreementState> peers_;
};

}  // namespace tessera::cluster
