// A failover group: one shard that owns all slots, and whose nodes come from a list of member names instead of from an
// operator's commands. Private to cluster/.
//
//   1. Each node resolves the names and asks who answers there. That maps names to node IDs, its own included.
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

#include "cluster/bus/message.h"
#include "cluster/core.h"
#include "cluster/voting/electorate.h"

namespace tessera::cluster {

class Group {
 public:
  explicit Group(Core::Impl& core) : d_(core) {}

  void OnTick();
  void OnOptionsChanged();
  void OnResolved(const SeedsResolved& resolved);
  void OnProbeAnswered(const std::string& name, const Header& header, const Endpoint& dialled);
  // Takes the slots or follows their owner, if it is time to.
  void TakeRole();
  // For a primary that has restarted without data: whether a member that may have the data has yet to report.
  bool AwaitsCopy();

  std::optional<VoterChange> WantedVoters() const;
  std::string_view NameOf(const NodeId& id) const;  // empty if it is no member
  // Why this node has no role yet; empty if it has one.
  const std::string& waiting_for() const { return waiting_for_; }

  Core::Error StartFailover(const NodeId& to);
  void OnFailoverRequested();

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);
  std::string CheckLoadedState() const;  // empty if the file fits the options

 private:
  struct Member {
    NodeId id;
    Millis met_ms = 0;
  };

  void RefreshOwnReport();
  void Map(const std::string& name, const NodeId& id);
  bool IsDialled(const Endpoint& address) const;
  NodeView* NodeOf(const std::string& name) const;
  // The first member that is not reachable, or that leads to the same node as another. Null if there is none.
  const std::string* FirstMissing() const;
  std::optional<VoterChange> WantedWithoutMajority() const;
  void Follow(NodeView& primary);
  bool HasGroupData(const NodeView& node) const;
  void FoundIfBest();
  void TakeAllSlots();
  void DropFormerMembers();
  void Wait(std::string reason);
  std::vector<ReplicaProgress> Successors(const NodeView& primary, const NodeId& only) const;

  Core::Impl& d_;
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
