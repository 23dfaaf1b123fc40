// The first moments of a node in a cluster, after CLUSTER MEET on either side. Joining takes only a few exchanges of
// messages, so that an operator's next command finds a node that all others know and that serves.
//
// A node that knows no other gets the whole node table from the first one that it meets. It sends MEET to all of them,
// and each connects back. Joining ends when all have answered, or after a second. CLUSTER MEET replies then. A Redis
// node sends only a few entries at a time, and a new Redis node relies on gossip to become known.
//
// A node that joins without slots, or with slots that no other node knew of, cannot have been replaced. It need not
// wait for news of a successor before it serves. That holds for one node timeout, which the others need to fail it.
#pragma once

#include "cluster/membership/view.h"

namespace tessera::cluster {

class Joining {
 public:
  explicit Joining(const ClusterView& view) : view_(view) {}

  bool active() const { return since_ms_ != 0; }
  bool IsOverdue() const;
  // Whether this node has joined within a node timeout, and cannot have been replaced before.
  bool IsRecent() const;

  // Does nothing unless this node is a primary that knows no other. Returns true if it cannot have been replaced.
  bool Start();
  void End() { since_ms_ = 0; }
  // Whether other nodes may know this node's ID, with slots.
  void set_known_before(bool known) { known_before_ = known; }

 private:
  const ClusterView& view_;
  Millis since_ms_ = 0, joined_ms_ = 0;
  bool known_before_ = false;
};

}  // namespace tessera::cluster
