// A failover group: one shard that owns all slots, and whose nodes come from a list of member names instead of from an
// operator's commands.
//
//   1. Each node resolves the names and finds out which node answers there. That maps names to node IDs, its own
//   included.
//   2. The nodes that the names lead to become the voters. The first list needs every member, and later ones a
//      majority. A member that has lost its nodes.conf is a new node, and replaces the old one in the list.
//   3. If all members are present and none is the primary, the one with the best data takes the slots. From then on,
//      elections choose the primary.
//   4. Every other member follows the primary. A witness stays a primary without slots.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/failover/modes.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/sync/in_sync.h"
#include "cluster/voting/electorate.h"
#include "protocol/error.h"

namespace tessera::cluster {

class Group {
 public:
  Group(const ClusterView& view, const Electorate& electorate, const InSync& in_sync);

  // ---- names
  Decisions OnTick();
  Decisions OnOptionsChanged();
  Decisions OnResolved(const SeedsResolved& resolved);
  Decisions OnProbeAnswered(const std::string& name, const NodeId& sender, const Endpoint& dialled);
  std::string_view NameOf(const NodeId& id) const;  // empty if it is no member

  // ---- voters
  MemberReport OwnReport() const;
  std::optional<VoterChange> WantedVoters() const;
  // Voters::names for a list of all reachable nodes.
  uint64_t NamesOfReachable() const;

  // ---- roles
  // After each event: takes the slots or follows their owner, if it is time to.
  Decisions TakeRole();
  // For a primary that has restarted without data: a member that may have the data and has yet to report. Empty if
  // there is none.
  std::string MemberWithUnknownCopy() const;
  Decisions WaitForCopyOf(std::string_view member);
  // Why this node has no role yet; empty if it has one.
  const std::string& waiting_for() const { return waiting_for_; }

  // ---- a planned failover, to the best replica if `to` is empty. `under_way`: this node takes part in one already.
  Error CheckFailover(const NodeId& to, bool under_way) const;
  // After CheckFailover. Either this replica begins a manual failover, or it sends a request.
  bool TakesOverItself(const NodeId& to) const;
  Decisions RequestFailover(const NodeId& to);

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);
  Error CheckLoadedState() const;  // whether the file fits the options

 private:
  struct Member {
    NodeId id;
    Millis met_ms = 0;
  };

  bool formed() const { return view_.voters().listed(); }
  Decisions Map(const std::string& name, const NodeId& id);
  bool IsDialled(const Endpoint& address) const;
  const NodeView* NodeOf(const std::string& name) const;
  // The first member that is not reachable, or that leads to the same node as another. Null if there is none.
  const std::string* FirstMissing() const;
  std::optional<VoterChange> WantedWithoutMajority() const;
  Decisions Follow(const NodeView& primary);
  bool HasGroupData(const NodeView& node) const;
  const NodeView* LongestMemberContaining(const NodeView& copy) const;
  Decisions FoundIfBest();
  Decisions Wait(std::string reason);
  std::vector<ReplicaProgress> Successors(const NodeView& primary, const NodeId& only) const;

  const ClusterView& view_;
  const Electorate& electorate_;
  const InSync& in_sync_;
  uint64_t list_digest_;
  std::map<std::string, Member, std::less<>> members_;
  std::string loaded_name_;
  Millis next_resolve_ms_ = 0, remapped_ms_ = 0;
  Millis vacant_since_ms_ = 0;  // since when the group seems to have no primary; 0 while it has one
  Epoch requested_in_ = 0;      // the primary's epoch when this node last requested a failover
  Millis requested_until_ms_ = 0;
  std::string waiting_for_, logged_reason_;
  Millis waiting_since_ms_ = 0, waiting_logged_ms_ = 0;
};

}  // namespace tessera::cluster
