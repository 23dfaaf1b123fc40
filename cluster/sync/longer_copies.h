// Finds the nodes of this shard that have all writes of a given copy, and more. If no in-sync copy is intact, such a
// node is the better primary, whichever failovers it has missed.
#pragma once

#include <map>
#include <optional>

#include "cluster/copies/restart.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/view.h"
#include "cluster/sync/lineage.h"

namespace tessera::cluster {

class LongerCopies {
 public:
  explicit LongerCopies(const ClusterView& view) : view_(view) {}

  Lineage& lineage() { return lineage_; }
  const Lineage& lineage() const { return lineage_; }

  Decisions WatchOwnHistory();
  LineageReport Report(bool is_best_guess) const;
  Decisions OnReport(const NodeView& sender, const std::optional<LineageReport>& report);
  void Forget(const NodeId& id) { peers_.erase(id); }

  bool Extends(const NodeView& longer, const NodeView& shorter) const;
  // On a restarted primary that knows of no intact copy.
  void ImproveChoice(CopyComparison& comparison) const;
  // On a candidate. Its restarted primary has missed a longer copy, and gets some time to change its choice.
  bool AwaitsBetterChoice() const;

 private:
  struct Peer {
    HistoryPoint copy;
    std::optional<Millis> guessed_ms;  // since when it reports LineageReport::is_best_guess
  };

  HistoryPoint CopyOf(const NodeView& node) const;
  bool MayTakeOver(const NodeView& node) const;
  const NodeView* LongestExtensionOf(const NodeView& shorter) const;

  const ClusterView& view_;
  Lineage lineage_;
  HistoryFork own_history_;  // as last seen
  std::map<NodeId, Peer> peers_;
};

}  // namespace tessera::cluster
