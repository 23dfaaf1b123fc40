// The arguments and results of failovers that an operator or a shutdown requests. Values only.
#pragma once

#include "cluster/base/types.h"

namespace tessera::cluster {

enum class FailoverMode { kPlain, kForce, kTakeover };

// A primary's hand-over before it leaves (hand_over.h).
enum class HandOverState { kNone, kUnderWay, kDone, kFailed };
struct ReplicaProgress {
  NodeId id;
  ReplicationOffset offset = 0;  // acknowledged
};

}  // namespace tessera::cluster
