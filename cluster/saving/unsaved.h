// The difference between a node's state and its nodes.conf, and the messages that the node may send in spite of it.
// Values only.
//
// A "stand-in" is a message from which everything is removed that a crash could take back. It has the saved epoch, and
// the saved claim of a primary. To its receiver it looks like a message from before the change.
#pragma once

#include <set>

#include "cluster/bus/message.h"
#include "cluster/core.h"

namespace tessera::cluster {

// Changes add up. A value that has changed back still counts, because a save may have written the value in between.
struct Unsaved {
  bool claim = false;       // this node's ID or role, or its slots or config epoch as a primary
  bool own_state = false;   // whatever this node's writes and confirmations rely on
  bool voters = false;      // their list, or the agreement on the next one
  bool records = false;     // of synchronous replication
  SlotSet slots;            // gained, lost or marked
  std::set<NodeId> epochs;  // the peers whose config epoch has changed
  std::set<NodeId> grants;  // the peers whose lease grant has changed

  static Unsaved Between(const Promises& before, const Promises& after);
  void Add(const Unsaved& later);
};

// Turns a message for `peer` into its stand-in. It must not be a vote or a request for votes.
void MakeStandIn(Message& message, const NodeId& peer, const Promises& saved, const Unsaved& unsaved);

}  // namespace tessera::cluster
