// What a node's copy of its shard's data is worth. Elections rank replicas by it, and a restarted primary compares its
// files with it. Values only.
//
// A replica has "caught up" once it has held everything that its current primary had when the replica began to follow.
// Before that it may lack writes that every other replica has confirmed, whatever its offset says.
#pragma once

#include "cluster/base/types.h"

namespace tessera::cluster {

// The numbers are sent on the bus.
enum class CopyState : uint8_t {
  kUnknown = 0,   // Redis and Valkey do not report it
  kStarting = 1,  // the node is loading its own files
  kLoading = 2,   // the node is loading a full synchronisation
  kForeign = 3,   // another shard's data, or nothing
  kBehind = 4,    // this shard's data, but not caught up with the current primary
  kRestored = 5,  // loaded from the node's own files, and not yet compared with another node
  kCurrent = 6,
};

struct Copy {
  CopyState state = CopyState::kUnknown;
  bool disk_fails = false;       // as a primary, the node would refuse writes
  ReplicationOffset offset = 0;  // of the last change in the dataset; unlike the replication offset, PINGs do not count
  // The node saves nothing by itself, and holds only what it loaded: usually the file of some old full synchronisation.
  bool leftover = false;
  bool disk_slow = false;  // as a primary, the node would make writes wait for half a node timeout or longer
  // The node has voted, stood for election or changed its claim, and will report that once nodes.conf is saved.
  bool saving = false;

  bool caught_up() const { return state == CopyState::kRestored || state == CopyState::kCurrent; }
  bool of_this_shard() const { return caught_up() || state == CopyState::kBehind; }
};

// The writes that a primary's successor should have (copies/primary_wait.h). A replica reports none.
struct SettledWrites {
  // When a replica without them waits for this node. The numbers are sent on the bus.
  enum class Awaited : uint8_t { kNever = 1, kAfterCrash = 2, kAfterStop = 3 };

  ReplicationOffset offset = 0;
  Awaited awaited = Awaited::kNever;
};

// Whether `a` makes a better primary than `b`. Offsets come last: they only compare within one history.
bool IsBetter(const Copy& a, const Copy& b);

}  // namespace tessera::cluster
