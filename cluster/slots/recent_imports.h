// The slots that CLUSTER SETSLOT NODE has just given to this node, until their source is known to agree.
//
// Before the source gets its own SETSLOT, it or a replica that replaces it may reach a greater config epoch. Its claim
// would then win, with none of the keys. This node defends each slot once against such a claim. Nothing is saved.
//
// The source may also have given the slot up while a third node did not notice. An UPDATE from that node must not take
// the slot away, or no node would own it.
//
// A replica of the source may learn of the new owner much later than it deletes the keys. After a TAKEOVER, its claim
// would win too. So this node also defends a slot, however it came here, until that replica has reported without it.
#pragma once

#include <map>

#include "cluster/membership/view.h"
#include "cluster/voting/lease.h"

namespace tessera::cluster {

class RecentImports {
 public:
  RecentImports(const ClusterView& view, const Lease& lease) : view_(view), lease_(lease) {}

  void Add(Slot slot, const NodeId& source) { imports_[slot] = {source, view_.now}; }
  // Before this node takes the slot from its present owner, by any kind of migration.
  void NoteReplicasOfOwner(Slot slot);
  void Remove(Slot slot);
  void OnNodeRemoved(const NodeId& id) { unaware_.erase(id); }
  bool Defends(Slot slot, const NodeView& claimant) const;
  // The slots for which an UPDATE about `claimant` is ignored. Only its own claim can take them.
  SlotSet AwaitingClaimOf(const NodeView& claimant) const;
  // A node's own slots, or its primary's.
  void OnSlotsReported(const NodeView& sender, const SlotSet& slots);

 private:
  struct Import {
    NodeId source;
    Millis at_ms;
  };

  bool IsOld(Millis instant) const;
  bool HasExpired(const Import& import) const;
  bool IsOfSource(const NodeView& node, const Import& import) const;

  const ClusterView& view_;
  const Lease& lease_;
  std::map<Slot, Import> imports_;
  std::map<NodeId, SlotSet> unaware_;  // the replicas that may still take these slots for their shard's
};

}  // namespace tessera::cluster
