// The safety rules of the cluster, watched at every step of a simulated life. What it sees broken it reports to
// World::Violate.
//
//   votes       a node votes at most once per epoch, also across restarts, and the vote is on its disk before it is
//               sent
//   epochs      a node's current epoch never goes back; no message tells an epoch that is not on the sender's disk;
//               a primary's config epoch never exceeds its current epoch
//   elections   an epoch is won by one node, and with votes of a majority of the primaries that have slots
//   outbidding  a candidate asks in no more epochs than a few, plus two for each second
//   cut off     a primary that for longer than a node timeout has no path to and from a majority of primaries
//               refuses writes
//   voters      all nodes have the same voters under one version
//   one primary with listed voters, two nodes of one shard never hold a lease at the same instant; excused are a clock
//               that stood still, voters that an operator forced, and the lease of a TAKEOVER under the default rule
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "cluster/core.h"

namespace tessera::sim {

class World;

class Checker {
 public:
  explicit Checker(World& world) : world_(world) {}

  void Started(int node);  // new process, loaded from disk
  void OnSend(int node, int peer, std::string_view bytes);
  void AfterStep(int node);
  void AfterTick(int node);
  // Who had a path until now may have been answered since its last tick.
  void BeforePathsChange();
  void OnSaved(int node);  // the disk's nodes.conf changed
  // Something that lets bytes arrive again, or a change of a node's own clock: waiting times start anew.
  void RestartWaiting();
  // No node remembers the voters or the epochs any more.
  void ForgetGroup();
  // The next role change of `node` is the operator's doing and needs no election.
  void ExpectForcedRole(int node, bool expected);
  // An operator's command has made `node` request votes in `epoch`. The request may still wait for a save.
  void ExpectOrderedRequest(int node, cluster::Epoch epoch);

 private:
  struct Identity {  // of one node id
    cluster::Epoch current = 0;
    cluster::Epoch told = 0;
    std::map<cluster::Epoch, std::string> votes;  // epoch -> candidate
  };
  struct Process {
    std::string id;
    std::optional<cluster::NodeId> shard;  // after its last step; empty in a group
    bool primary = true;
    cluster::Epoch config_epoch = 0;
    bool forced_role = false;
    uint64_t voters_version = 0;
    cluster::Voters voters, earlier_voters;  // now, and before the last change
    cluster::Millis default_rule_ms = 0;     // when it last counted by the default rule
    bool took_over = false;                  // an operator has made it a primary, or has raised its epoch
    cluster::Epoch durable_current = 0, durable_vote = 0;
    cluster::Millis cut_since_ms = -1;
    cluster::Epoch requested = 0;
    cluster::Millis requests_paid_ms = 0;  // each request uses up some time
    cluster::Millis ordered_ms = -1;
    std::set<cluster::Epoch> ordered_epochs;  // see ExpectOrderedRequest
    std::vector<cluster::NodeId> electorate;  // at its last tick
  };
  void CheckPaceOfRequests(int node, cluster::Epoch epoch);
  void CheckVoters(int node);
  bool HoldsLease(int node) const;
  void TrackShard(int node);
  void CheckOnePrimary(int node);
  void RoleChanged(int node, Process& p);
  std::vector<cluster::NodeId> Electorate(int node) const;  // as this node knows it
  // Whether a majority of those cannot answer it.
  bool IsCutOff(int node) const;
  Process& process(int node);

  World& world_;
  std::vector<Process> processes_;
  cluster::Millis paths_changed_ms_ = -1;
  std::unordered_map<std::optional<cluster::NodeId>, std::set<int>> nodes_by_shard_;
  std::unordered_map<std::string, Identity> identities_;
  // A group forgets its votes when a majority of its voters loses their volumes. The first part of the key tells the
  // electorates apart, and is empty in a cluster.
  std::map<std::pair<std::string, cluster::Epoch>, std::string> winners_;
  std::map<uint64_t, cluster::Voters> voters_;
  bool voters_forced_ = false;
};

}  // namespace tessera::sim
