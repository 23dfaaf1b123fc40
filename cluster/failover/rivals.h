// The other candidates, as their requests for votes show them. This class decides which of them go first.
//
// A voter has one vote per epoch, so requests of the same epoch "collide", and at most one of them wins. Candidates
// that have collided form a queue, in the order of their primaries' IDs, and within a shard by rank. Each repeats its
// request as soon as it has received the repeated requests of those ahead. The voters thus get rising epochs, and can
// grant them all. A fixed delay could not do that, because a slow disk or link can make any delay too short.
//
// Redis voters do not grant a repeated request, so a collision must not happen at all. The shards then take turns from
// the start, in the same order: each waits until all shards before it have a new primary.
//
// A replica also leaves the votes to a sibling of a better rank, while that sibling's election makes progress. If
// both have asked, each may have some voters bound to it. The worse one then stops asking, so that its voters get free.
//
// A rival may fail, or never win. So every wait ends soon after the last progress.
#pragma once

#include <functional>
#include <map>

#include "cluster/membership/view.h"

namespace tessera::cluster {

class Rivals {
 public:
  // Whether a node is a sibling of a better rank.
  using IsBetterSibling = std::function<bool(const NodeView&)>;

  explicit Rivals(const ClusterView& view) : view_(view) {}

  void OnElectionScheduled() { NoteProgress(); }
  // `own_epoch` is that of this node's last request, or 0.
  void OnRequest(const NodeView& rival, Epoch epoch, Epoch own_epoch);
  // Call it before the questions below.
  void Refresh();

  bool Contains(const NodeId& id) const { return requests_.contains(id); }
  bool AnyIsAheadInQueue(const IsBetterSibling& is_better) const;
  bool BetterSiblingStands(const IsBetterSibling& is_better) const;
  bool BetterSiblingKeepsAsking(const IsBetterSibling& is_better) const;
  // Whether it is the turn of a shard whose failed primary has a smaller ID.
  bool EarlierShardHasTurn() const;
  // Whether the current epoch is that of an election in another shard.
  bool OtherShardHasCurrentEpoch() const { return other_shards_epoch_ == view_.current_epoch; }

 private:
  struct Request {
    NodeId primary;  // to be replaced
    Epoch epoch = 0;
    Millis received_ms = 0;
    bool queued = false;
  };

  void NoteProgress() { progress_ms_ = activity_ms_ = view_.now; }
  bool HasStalled() const;
  bool StillStands(const NodeView* node, const Request& request) const;
  Millis FirstRequestMs(const NodeView& primary) const;  // since it has failed, or 0

  const ClusterView& view_;
  std::map<NodeId, Request> requests_;         // the latest of each rival
  std::map<NodeId, Millis> first_request_ms_;  // by the primary that is to be replaced
  Epoch other_shards_epoch_ = 0;
  Millis progress_ms_ = 0;
  Millis activity_ms_ = 0;  // the last progress, or a slow save that may lead to some
};

// Whether the node's vote, request or claim waits for its disk.
inline bool IsSaving(const ClusterView& view, const NodeView& node) {
  return node.copy.saving && !node.gone && view.now - node.data_received_ms <= view.options.node_timeout_ms;
}

}  // namespace tessera::cluster
