// A restarted primary that has handed over during its load (restart_hand_over.h) takes its role back when it has caught
// up. If the primaries vote, the hand-over has moved a vote to the successor's host. That host may now have half of the
// votes, and its loss would stop the cluster.
//
// The role stays where it is if both nodes have the same host, or if the votes do not depend on the roles.
#pragma once

#include <string>
#include <string_view>

#include "cluster/failover/manual_failover.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"

namespace tessera::cluster {

class RoleReturn {
 public:
  RoleReturn(const ClusterView& view, const ManualFailover& manual) : view_(view), manual_(manual) {}

  // This node becomes a replica of `primary`. `has_asked_it`: to take over during the load.
  void OnNewPrimary(const NodeView& primary, bool has_asked_it);
  void OnPromoted() { successor_ = {}; }
  void OnSlotAssigned() { slot_assigned_ms_ = view_.now; }
  // At each tick of a replica.
  Decisions OnTick();

  // nodes.conf
  void AppendVariables(std::string& text) const;
  void ParseVariable(std::string_view name, std::string_view value);

 private:
  bool HasVoteMovedTo(const NodeView& successor) const;
  bool HasCaughtUpWith(const NodeView& successor) const;

  const ClusterView& view_;
  const ManualFailover& manual_;
  NodeId successor_;  // empty unless the role is to return from it
  int attempts_ = 0;
  Millis next_attempt_ms_ = 0, slot_assigned_ms_ = 0;
};

}  // namespace tessera::cluster
