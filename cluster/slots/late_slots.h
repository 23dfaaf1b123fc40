// A primary can take a slot by key-by-key migration and fail before its replicas learn of it. If its config epoch did
// not change, the voters elect a replica without noticing. That replica has the slot's keys, as far as they were
// replicated, and still marks the slot as importing. Such a "late" slot is settled by whatever happens first:
//
//   - A node that knows the slot's owner sees that it has failed, and sends an UPDATE. The successor takes the slot.
//   - The old primary restarts with no more data than its successor had at the election. The successor takes the slot.
//   - The old primary returns with more data. It keeps the slot, and becomes a shard of its own. The successor keeps
//     its copies and its mark, so that `redis-cli --cluster fix` can merge the keys.
#pragma once

#include "cluster/bus/message.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/slots/slot_migrations.h"
#include "cluster/voting/lease.h"

namespace tessera::cluster {

class LateSlots {
 public:
  LateSlots(const ClusterView& view, const Lease& lease, const SlotMigrations& migrations)
      : view_(view), lease_(lease), migrations_(migrations) {}

  // ---- on any node
  Decisions OnTick();

  // ---- on the successor
  void OnPromoted(const NodeView& old_primary);
  // Called after the claims in a message of `sender` were learned.
  Decisions OnClaims(const NodeView& sender) const;
  Decisions OnUpdate(const NodeView& about, const UpdateBody& update) const;

  // ---- on the old primary
  struct Circumstances {
    bool slots_changed;         // during this event
    bool synchronous;           // this shard replicates synchronously
    bool successor_will_claim;  // it has accepted some of this node's slots
  };
  // After each event.
  Decisions CheckSuccessor(const Circumstances& circumstances);
  // After a restart: the successor may still take the slots, so they must not be served yet.
  bool AwaitsSuccessor() const;

 private:
  bool IsDead(const NodeView& node) const;
  // Takes those of the slots that this node is importing, unless they have a newer owner.
  Decisions Take(const NodeView& old_primary, Epoch epoch, const SlotSet& slots) const;

  const ClusterView& view_;
  const Lease& lease_;
  const SlotMigrations& migrations_;
  NodeId predecessor_;
  ReplicationOffset promoted_at_ = 0;
  NodeId successor_;
  Millis replaced_ms_ = 0;  // when this node had both loaded its data and learned of the successor
  Millis next_check_ms_ = 0, next_update_ms_ = 0;
};

}  // namespace tessera::cluster
