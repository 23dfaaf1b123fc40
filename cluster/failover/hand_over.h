// A primary that is about to shut down first hands its slots over, by a manual failover (manual_failover.h).
//
//   1. It asks its most advanced synchronised replica to take over. A Tessera replica gets an MFSTART. Any other gets
//      CLUSTER FAILOVER from the shell (AskToTakeOver).
//   2. The replica begins a manual failover. Writes stay paused from then on, even if that attempt fails.
//   3. If the replica refuses, does not respond or is lost, the next one is asked.
//
// Without a majority there can be no election, so the hand-over then fails at once. Under the default voting rule, a
// primary that has handed over sends nothing more, except one message to its successor. The others then show it as a
// primary that has failed, as in Valkey and after any other failover.
#pragma once

#include <vector>

#include "cluster/failover/manual_failover.h"
#include "cluster/failover/modes.h"
#include "cluster/failover/voter.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/sync/in_sync.h"

namespace tessera::cluster {

class HandOver {
 public:
  HandOver(const ClusterView& view, const InSync& in_sync, const Voter& voter, ManualFailover& manual)
      : view_(view), in_sync_(in_sync), voter_(voter), manual_(manual) {}

  HandOverState state() const { return state_; }
  bool under_way() const { return state_ == HandOverState::kUnderWay; }
  bool holds_writes() const { return holds_writes_; }
  // Whether this node must send no more messages.
  bool IsSilent() const;

  // Those of the synchronised replicas that could take over, with the best one last.
  std::vector<NodeId> Candidates(std::vector<ReplicaProgress> online) const;
  Decisions Start(std::vector<NodeId> candidates, Millis limit_ms);
  // After each event.
  Decisions Advance();
  Decisions OnRefused(const TakeOverRefused& event);
  Decisions Cancel() { return End(HandOverState::kNone); }
  // Ends any manual failover, whether or not it belongs to a hand-over.
  Decisions EndManualFailover();

 private:
  const NodeView* ConnectedReplica(const NodeId& id) const;
  Decisions AskNext();
  Decisions End(HandOverState state);

  const ClusterView& view_;
  const InSync& in_sync_;
  const Voter& voter_;
  ManualFailover& manual_;
  HandOverState state_ = HandOverState::kNone;
  Millis begin_ms_ = 0, end_ms_ = 0;
  std::vector<NodeId> untried_;
  NodeId asked_;
  Millis asked_ms_ = 0;
  bool began_ = false;  // that replica has answered with its own MFSTART
  bool holds_writes_ = false;
};

}  // namespace tessera::cluster
