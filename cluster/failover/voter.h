// This node as a voter in elections (election.h). It votes once per epoch, and the vote is on disk before it is sent.
//
// Under the default rule a vote belongs to a shard. With two votes of one shard, two candidates could win the same
// epoch. A node that has replaced a running primary therefore does not vote until that primary knows of it. A primary
// that was found failing has already lost its vote, together with its lease.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "cluster/bus/message.h"
#include "cluster/copies/own_copy.h"
#include "cluster/failover/election.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/sync/in_sync.h"
#include "cluster/voting/lease.h"

namespace tessera::cluster {

class Voter {
 public:
  Voter(const ClusterView& view, const Lease& lease, const OwnCopy& copy, const PrimaryWait& primary_wait,
        const InSync& in_sync, const Election& election, std::mt19937_64& random)
      : view_(view),
        lease_(lease),
        copy_(copy),
        primary_wait_(primary_wait),
        in_sync_(in_sync),
        election_(election),
        random_(random) {}

  // The core has already taken the current epoch from `request`.
  Decisions OnRequest(const NodeView& candidate, const Header& request);
  Epoch last_vote_epoch() const { return last_vote_epoch_; }
  void set_last_vote_epoch(Epoch epoch) { last_vote_epoch_ = epoch; }

  // This primary has voted for a replica of its own, which may have won.
  bool MayHaveElectedOwnReplica() const;
  bool HasVotedForOwnReplica(const NodeId& replica, Millis since_ms) const;
  void OnNodeRemoved(const NodeId& id) { votes_.erase(id); }

  // ---- the predecessor
  void OnPromoted(const NodeView& old_primary);
  void OnTakeover(const NodeView& old_primary);  // without an election; after OnPromoted
  void OnDemoted() { predecessor_overruled_ = false; }
  Decisions OnHeader(const Header& header);
  // This node has just replaced `id`, which may not know that yet.
  bool HasJustReplaced(const NodeId& id) const { return id == predecessor_ && view_.now < predecessor_votes_until_ms_; }

  // nodes.conf
  void AppendVariables(std::string& text) const;
  void ParseVariable(std::string_view name, std::string_view value);

 private:
  struct Vote {
    NodeId candidate;
    Millis at_ms = 0;
  };

  bool AwaitsPrimaryOf(const NodeView& candidate, const Header& request) const;
  Vote LastVoteToReplace(const NodeView& primary) const;
  // Empty if nothing speaks against the candidate.
  std::string ObjectionTo(const NodeView& candidate, const Header& request) const;

  const ClusterView& view_;
  const Lease& lease_;
  const OwnCopy& copy_;
  const PrimaryWait& primary_wait_;
  const InSync& in_sync_;
  const Election& election_;
  std::mt19937_64& random_;
  Epoch last_vote_epoch_ = 0;
  std::map<NodeId, Vote> votes_;  // by the primary that was to be replaced
  NodeId predecessor_;
  Millis predecessor_votes_until_ms_ = 0;
  bool predecessor_overruled_ = false;  // by a TAKEOVER that it has not acknowledged
};

}  // namespace tessera::cluster
