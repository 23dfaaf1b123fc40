// The cluster or the failover group as the agent of the shared settings sees it, and the majorities that it counts.
// Values only.
#pragma once

#include <functional>
#include <vector>

#include "cluster/settings/state.h"

namespace tessera::cluster {
class Core;
}

namespace tessera::cluster::settings {

struct Member {
  NodeId id;
  bool reachable = true;
  // These come from the bus.
  bool has_reported = false;  // since this process started; otherwise the others are unknown
  bool unsupported = false;   // it is another server
  Stamp stamp = {};
  bool pending = false;  // it has accepted a change, and does not know the outcome
  bool foreign = false;  // it has the settings of another cluster; the agent sets this, and `unsupported` with it
};

struct Members {
  using Test = std::function<bool(const NodeId&)>;

  static Members Of(const Core& core);

  const Member* Find(const NodeId& id) const;  // null for this node too
  uint64_t Digest() const;
  // Whether the nodes that pass the test can decide the change after `state`. That takes a majority of its keepers. The
  // first change has no keepers, and takes a majority of all nodes.
  bool IsQuorum(const State& state, const Test& passes) const;
  // So many keepers have been forgotten that the others are no majority.
  bool HasForgottenMostOf(const VoterList& keepers) const;

  NodeId self;
  std::vector<Member> others;
  VoterList voters;
  // In a group, a member with an outdated password cannot join the bus.
  bool bus_needs_password = false;
};

bool IsMajority(const VoterList& nodes, const Members::Test& passes);

}  // namespace tessera::cluster::settings
