// A failover group as the rest of the server sees it: its members, its primary, and whether this node may serve. The
// rules are in the top-level cluster/group/group.h. Loop thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/core.h"
#include "protocol/error.h"

namespace tessera {

class ClusterShell;
class EventLoop;
struct Services;

struct GroupMember {
  enum class Role { kPrimary, kReplica, kWitness, kJoining };
  enum class Health { kUp, kSuspected, kFailed };

  cluster::NodeId id;
  std::string host;                              // for clients: an announced one, else as in the list of members
  std::string ip;                                // the address that nodes use; empty while unknown
  uint16_t port = 0, tls_port = 0;               // as announced to clients
  uint16_t sentinel_port = 0, primary_port = 0;  // 0: none, or not received since this process started
  Role role = Role::kJoining;
  Health health = Health::kUp;
  bool myself = false, connected = false, votes = false;
  bool synchronised = false;  // a replica that has caught up with its primary
  bool may_be_elected = false;
  cluster::NodeId follows;
  int64_t offset = 0;
  int64_t silent_ms = 0;  // since its last message
};
std::string_view NameOf(GroupMember::Role role);
std::string_view NameOf(GroupMember::Health health);

class FailoverGroup {
 public:
  FailoverGroup(EventLoop& loop, Services& services, ClusterShell& shell)
      : loop_(loop), services_(services), shell_(shell) {}

  const std::string& name() const;
  std::vector<GroupMember> Members() const;    // this node included
  std::optional<GroupMember> Primary() const;  // none before the group has formed
  uint64_t epoch() const;                      // the primary's config epoch
  int voters() const;
  int quorum() const { return voters() / 2 + 1; }
  int reachable_voters() const;
  bool has_majority() const { return reachable_voters() >= quorum(); }
  bool serves_writes() const;  // this node is the primary and holds its lease
  bool failover_in_progress() const;
  std::string NotReadyReason() const;  // empty if ready

  // These work on any member. Errors start with their code.
  Error StartHandOver(const cluster::NodeId& to = {});  // to the best replica if `to` is empty
  // Starts an election for this replica, whatever its data lacks. Only while the primary has failed.
  Error ForceElection();
  // Makes this node the primary without a majority.
  Error TakeOver();

  // The error reply for a node that is neither a serving primary nor following one. Empty if the request may run.
  Error WriteRefusal();
  std::string ReadRefusal();
  // False on a node whose empty dataset would replace a replica's.
  bool accepts_replicas() const;

  // A primary that joins while it runs goes on serving until the group has a primary.
  void KeepServingUntilFormed() { serves_alone_ = true; }
  // Calls Services::group_listeners soon, if anything but offsets has changed.
  void NotifyIfChanged();

 private:
  const cluster::Core& core() const;
  GroupMember Describe(const cluster::NodeView& node) const;
  bool MayServe();
  std::string WhyNotServing() const;
  std::string FindRefusal() const;  // why a member that responds has no link with this node; empty if none is known

  EventLoop& loop_;
  Services& services_;
  ClusterShell& shell_;
  bool serves_alone_ = false;
  std::string notified_state_;
};

}  // namespace tessera
