// Decides how one node brings its ledger into agreement with the other nodes.
//
// Repair. A primary compares its digest with each other primary after a change, and with one of them per second in any
// case. If the digests differ, the peer reports all its versions. The primary sends the entries that the peer lacks,
// and the peer then compares in turn. Replicas get entries from the replication stream.
//
// Forgetting. A primary that holds removals also compares with the replicas. When every node has reported its digest,
// it replaces the removals by a horizon. The other nodes take the horizon from its reports. A node that is down
// therefore keeps the whole cluster from forgetting.
//
// A node may restart from files that are older than a forgotten removal. It then finds its entry below a peer's
// horizon and missing there, and discards it. A node with a slow clock can put a new entry there too. Three kinds of
// nodes know that the entry is new, and give it a higher version: its author, a node that was no member of the horizon,
// and a node whose ledger is current.
//
// No clocks or sockets. The owner sends the requests, and passes in their results. Not thread-safe.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cluster/catalog/ledger.h"

namespace tessera::cluster::catalog {

// The cluster as one node sees it.
struct Membership {
  struct Node {
    NodeId id;
    bool is_primary = false;
    bool reachable = false;
  };
  NodeId self;
  NodeId primary;  // empty unless this node is a replica
  std::vector<Node> others;
};

// A peer's answer to a digest.
struct Report {
  bool agrees = false;
  std::map<std::string, Version, std::less<>> versions;  // of all its records, unless it agrees
  Horizon horizon;
};
Report ReportOn(const Ledger& ledger, uint64_t digest);

class Repair {
 public:
  // What the owner has to do after a report.
  struct Actions {
    std::vector<std::string> send;     // to the peer; call OnSent afterwards unless this is empty
    std::vector<std::string> discard;  // remove these entries here, and call Ledger::Discard
    std::vector<std::string> renew;    // give these entries Ledger::NextVersion, as if a client had made them now
  };

  // `ledger` must outlive this object.
  explicit Repair(Ledger& ledger) : ledger_(ledger) {}

  // Call it about every 100 ms. It may make the ledger forget. Returns the peers that are to get the digest now. Each
  // is answered by OnReport or OnFailure, and is not returned again before that.
  std::vector<NodeId> Tick(Millis now, Membership membership);
  Actions OnReport(Millis now, const NodeId& peer, const Report& report);
  void OnSent(Millis now, const NodeId& peer);
  void OnFailure(Millis now, const NodeId& peer);
  // A peer has sent its digest.
  void OnAsked(const NodeId& peer, bool agrees);
  // False in a cluster that has never shared anything. Such a cluster sends no requests.
  bool in_use() const { return in_use_ || !ledger_.records().empty() || ledger_.horizon().version != kNoVersion; }
  // There is a sign that the peer's records differ.
  void CompareSoon(const NodeId& peer);

 private:
  struct Peer {
    bool busy = false, tried = false;
    uint64_t asked_digest = 0;
    std::optional<uint64_t> agreed_digest;
    Millis next_attempt_ms = 0;
  };

  bool is_primary() const { return membership_.primary.empty(); }
  bool ComparesWith(const Membership::Node& node) const;
  bool AgreesWithAllPrimaries();
  void ForgetIfAllAgree();
  void PickRoutineComparison(Millis now);
  bool HasTriedAllPrimaries();
  Actions Reconcile(const Report& report);
  void Pause(const NodeId& peer, Millis until_ms);

  Ledger& ledger_;
  Membership membership_;
  std::map<NodeId, Peer> peers_;
  Millis next_routine_ms_ = 0;
  size_t routines_ = 0;
  bool tried_all_ = false;
  bool in_use_ = false;  // it stays set without records, because the node may still lack the horizon
};

}  // namespace tessera::cluster::catalog
