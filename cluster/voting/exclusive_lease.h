// The lease of a primary whose voters are listed, on both sides: as its holder, and as a voter (lease_grants.h).
// Private to cluster/.
//
// Under the default rule any answer to a ping renews a lease, because Redis knows no other. Here the primary also needs
// explicit grants from a majority. A newly elected primary holds writes back for the round trip that this takes.
#pragma once

#include <map>
#include <random>
#include <string>
#include <string_view>

#include "cluster/bus/message.h"
#include "cluster/core.h"
#include "cluster/voting/lease_grants.h"

namespace tessera::cluster {

class ExclusiveLease {
 public:
  ExclusiveLease(Core::Impl& core, uint64_t seed) : d_(core), terms_(~seed) {}

  // ---- as the holder
  // Until when the grants let this node serve. Unlimited if it needs none.
  Millis until_ms() const;
  // This node was just elected and holds writes back until it has the grants.
  bool pending() const { return pending_until_ms_ != 0; }
  // When `voter` last renewed everything that this node needs from it.
  Millis RenewedMs(const NodeView& voter) const;
  // Notices that this node has gained or lost its slots.
  void TrackRole();

  // A lease from the earlier voters stays valid until the new ones have granted one, if `keep` is set.
  void BeforeVotersChange(bool keep);
  Millis earlier_answers_until_ms() const { return earlier_answers_until_ms_; }
  bool ConfirmsVoters() const;

  // ---- as a voter
  bool IsGrantedTo(const NodeId& holder) const;
  void OnHeader(const Header& header);

  // ---- both
  void OnReport(NodeView& sender, const Extensions& extensions);
  void AddTo(VoterReport& report, const NodeView& peer, MessageType type);
  void OnEndOfTurn();

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  struct Waiting {
    LeaseRequest request;
    NodeId shard;
  };

  Millis GrantedUntilMs() const;
  Millis Duration() const;
  NodeId OwnShard() const;
  bool MayGrant(const NodeView& holder, const NodeId& shard) const;
  void EndPending();

  Core::Impl& d_;
  std::mt19937_64 terms_;
  uint64_t term_ = 0;  // 0 while this node serves no slots
  bool role_known_ = false;
  Millis pending_until_ms_ = 0;
  Millis earlier_answers_until_ms_ = 0, earlier_grants_until_ms_ = 0;
  LeaseGrants grants_;
  std::map<NodeId, Waiting> waiting_;  // requests that are not granted yet
};

}  // namespace tessera::cluster
