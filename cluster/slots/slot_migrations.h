// The change of owner at the end of an atomic slot migration. The target has the keys, and the source holds back
// writes.
//
//   1. The target asks for the slots, and the source releases them. The source serves them no more, and promises to
//      keep its config epoch.
//   2. The target learns the source's epoch, and claims the slots with a greater one.
//   3. The source receives the claim, and loses the slots as to any greater epoch.
//   4. The target serves the slots once the source and a majority of the voters have answered.
//
// Either node may fail or be cut off at any point. The target claims within ClaimWithinMs() of its request, or never.
// The source waits longer than that, and then pings a majority. If no voter reports a claim, the source serves again,
// with an epoch greater than that of any claim that is still on its way or on the target's disk. If the source fails
// before it has answered, the target waits for a majority: a replica of the source may have been elected without
// knowing of the claim.
//
// Two shards that replicate synchronously do not rely on these timeouts. They use sync/slot_transfers.h instead.
#pragma once

#include <vector>

#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/voting/lease.h"

namespace tessera::cluster {

Millis ClaimWithinMs(const Options& options);

class SlotMigrations {
 public:
  SlotMigrations(const ClusterView& view, const Lease& lease) : view_(view), lease_(lease) {}

  // ---- on the source
  void Release(const SlotSet& slots, const NodeView& target);
  // While this is true, the config epoch must not change.
  bool has_released() const { return !releases_.empty(); }
  SlotSet Released() const;
  bool IsReleasedTo(Slot slot, const NodeId& target) const;

  // ---- on the target. There is one claim at a time.
  Decisions Claim(const SlotSet& slots, const NodeView& source);
  bool claiming() const { return claimed_ms_ != 0; }
  const SlotSet& claimed() const { return claimed_; }

  // ---- both
  // After each event. `has_rival`: another node of this shard may have replaced this primary.
  Decisions Advance(bool has_rival);
  // Pings the voters that have not answered a ping from that instant or later.
  Decisions PingVoters(Millis since_ms) const;

 private:
  struct Releasing {
    NodeId target;
    SlotSet slots;
    Millis released_ms;
    Millis answered_ms = 0;  // by a majority, after the target's time was over
  };

  bool IsSavingClaim(const Releasing& release) const;
  bool HasExpired(Releasing& release, Decisions& out) const;
  Decisions CheckReleases();
  bool SourceKnowsClaim(Decisions& out) const;
  Decisions CheckClaim(bool has_rival);

  const ClusterView& view_;
  const Lease& lease_;
  std::vector<Releasing> releases_;
  SlotSet claimed_;
  NodeId claimed_from_;
  Millis claimed_ms_ = 0;
};

}  // namespace tessera::cluster
