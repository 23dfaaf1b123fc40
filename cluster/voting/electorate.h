// Keeps the list of voters (voters.h) up to date: works out which list is wanted, runs the agreement on it, and ends a
// change. Private to cluster/.
//
// A primary that learns of a change keeps the lease it had, and "confirms" the change once it has a lease from both
// lists. A voter is "settled" once every primary that may hold its grant has confirmed, or after a node timeout. When a
// majority of the old voters is settled, no lease can rest on the old list alone, and the change ends.
//
// A node that has missed a change cannot do harm. Any majority of its outdated list includes a node that knows better,
// and that node's answer carries the newer list.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/base/voters.h"
#include "cluster/bus/message.h"
#include "cluster/core.h"

namespace tessera::cluster {

// A new list that this node would like to propose.
struct VoterChange {
  Voters voters;
  // Nodes that must all agree, where no majority of listed voters can. Empty: a majority decides.
  VoterList unanimous = {};
};

class Electorate {
 public:
  explicit Electorate(Core::Impl& core) : d_(core) {}

  const Voters& voters() const { return voters_; }
  Millis adopted_ms() const { return adopted_ms_; }
  // For log lines.
  const char* noun() const { return voters_.listed() ? "voters" : "primaries"; }

  void OnTick();
  void OnEndOfTurn();
  void OnReport(NodeView& sender, const VoterReport& report);
  // Nothing if the peer would not understand it, or if voters were never listed nor are about to be.
  std::optional<VoterReport> ReportFor(const NodeView& peer) const;

  // A change to `list` by majority. Nothing if it is the current list, or if no majority of it is reachable.
  std::optional<VoterChange> ChangeTo(VoterList list) const;
  // For a list that no majority of the old voters decides. It jumps by a random amount, so that of two such lists one
  // wins when their nodes meet.
  uint64_t ForcedVersion() const;
  // An operator's order: the reachable nodes become the voters, without any agreement.
  void ForceReachable();
  void Reset();

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  void Adopt(const Voters& voters);
  std::optional<VoterChange> WantedInCluster();
  void StartAgreement();
  void AdvanceAgreement();
  bool IsSettled() const;
  bool HasConfirmed(const NodeView& node) const;
  int Rank() const;
  void PingAll();

  Core::Impl& d_;
  Voters voters_;
  Millis adopted_ms_ = 0;
  Agreement agreement_;
  std::optional<VoterChange> wanted_;
  Millis next_ballot_ms_ = 0;  // 0: no change is wanted
  struct Progress {
    bool confirmed = false, settled = false;
  };
  std::map<NodeId, Progress> progress_;  // of the current change
};

}  // namespace tessera::cluster
