// How slots move to a shard that replicates synchronously. tests/model/slot_transfer.pml is a model of the rules.
//
// A claim on the bus is not enough there: the source drops its keys when it receives one, and the successor of
// either node may never have received it. So each step is first written into the primary's record (in_sync.h). It takes
// effect when a majority of the voters has stored the record, and no rival is known. Every successor then has it.
//
//   1. The source offers the slots, and stops serving them. It grants them when the offer is recorded.
//   2. The target, whose in-sync replicas have the keys, accepts them. It claims them when that is recorded.
//   3. Or the target's shard declines, because no grant came in time. Only then does the source serve them again.
//   4. The target defends its claim until all nodes of both shards know of it.
//
// A key-by-key migration begins at step 2, with CLUSTER SETSLOT NODE on the target. It needs no offer, because the
// source already sends all clients to the target.
#pragma once

#include <map>
#include <optional>
#include <random>
#include <set>
#include <vector>

#include "cluster/bus/in_sync_records.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/slots/slot_migrations.h"
#include "cluster/sync/in_sync_set.h"

namespace tessera::cluster {

SlotSet AcceptedSlots(const InSyncRecord& record);

class SlotTransfers {
 public:
  SlotTransfers(const ClusterView& view, const InSyncRecords& records, const InSyncState& state,
                const SlotMigrations& migrations, std::mt19937_64& random)
      : view_(view), records_(records), state_(state), migrations_(migrations), random_(random) {}

  // Whether this shard replicates synchronously.
  bool AreUsed() const { return state_.on; }
  // The same, and the other shard replicates synchronously too.
  bool AreUsedWith(const NodeView& other) const;

  // ---- on the source
  Decisions Offer(const SlotSet& slots, const NodeView& target);
  // None if there is no such offer.
  std::optional<bool> IsOfferRecorded(const SlotSet& slots, const NodeView& target) const;
  // This node's slots that it must not serve, because another shard has them or may take them.
  const SlotSet& held() const { return held_; }

  // ---- on the target
  bool IsOfferedBy(const SlotSet& slots, const NodeView& source) const;
  SlotSet Offered() const;  // by any shard
  void Accept(const SlotSet& slots, const NodeView& source);
  SlotSet Arriving() const;  // accepted, and not claimed yet
  // Whether the claim is from before this node took the slot, however great its epoch is.
  bool Defends(Slot slot, const NodeView& claimant) const;
  // A node's own slots, or its primary's.
  void OnSlotsReported(const NodeView& sender, const SlotSet& slots);
  // This primary was replaced, and its successor has accepted some of its slots.
  bool SuccessorWillClaim() const;

  // ---- for InSync
  // Continues with the transfers of a predecessor, or of this node before its restart.
  void Reset(const std::vector<SlotTransfer>& transfers);
  void OnShardLeft();
  // Reacts to the other shards' records.
  Decisions Advance(bool may_decline);
  const std::vector<SlotTransfer>& to_publish() const { return own_; }
  bool AwaitsVoters() const;
  // A successor could still claim a slot that has begun to move on, so none of its keys may leave.
  bool delays_commits() const { return delays_commits_; }
  Decisions OnRecorded();
  Decisions OnTick();

 private:
  using Step = SlotTransfer::Step;
  // An entry in the record of another shard's latest primary.
  struct Foreign {
    const InSyncRecord* record;
    const SlotTransfer* transfer;
  };

  std::vector<Foreign> ForeignTransfers(Step step) const;
  std::vector<Foreign> OffersToThisShard() const;
  SlotSet Own(Step step) const;
  bool HasDeclined(uint64_t offer) const;
  bool IsDeclined(const SlotTransfer& offer) const;
  void EndOffers(Decisions& out);
  void EndAcceptances();
  void DeclineExpiredOffers(bool may_decline);
  void RefreshHeld(Decisions& out);
  SlotSet UnknownTo(const NodeView& node) const;

  const ClusterView& view_;
  const InSyncRecords& records_;
  const InSyncState& state_;
  const SlotMigrations& migrations_;
  std::mt19937_64& random_;
  std::vector<SlotTransfer> own_;
  std::set<uint64_t> recorded_offers_;
  std::map<uint64_t, Millis> offer_seen_ms_;
  SlotSet held_;
  bool delays_commits_ = false;
  SlotSet claimed_;                     // since they were accepted, and still defended
  std::map<NodeId, SlotSet> known_to_;  // the claimed slots that each node knows of
  SlotSet unrecorded_;                  // no longer accepted here, but the voters may still have the acceptance
  std::set<uint64_t> warned_offers_;    // those whose failed target was logged
};

}  // namespace tessera::cluster
