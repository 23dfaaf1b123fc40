// Where a request belongs in a cluster. server/cluster/routing/router.h decides it, and redirection.h beside it turns
// it into a reply.
#pragma once

#include <cstdint>
#include <string_view>

namespace tessera {

namespace cluster {
struct NodeView;
}

// Only an entry node of proxy-port gets it. The request has had no effect.
inline constexpr std::string_view kCrossShardError = "CROSSSHARD";

struct Route {
  enum class Kind : uint8_t {
    kServe,
    // Another node serves it.
    kMoved,
    kMovedByPrefix,  // a hash prefix gives the key another slot than a cluster client computes
    kAsk,
    // No node can serve it as it is, or at the moment.
    kCrossSlot,
    kCrossShard,  // only with Session::spans_slots: the entry node must run it as a transaction
    kSlotUnassigned,
    kClusterDown,
    kOnlyReads,     // the cluster is down
    kKeysAreSplit,  // between the source and the target of a migration
    kStaleCopies,   // see server/cluster/migration/stale_copies.h
  };

  Kind kind = Kind::kServe;
  uint16_t slot = 0;
  const cluster::NodeView* to = nullptr;  // if another node serves it; valid until the next event of the cluster

  bool is_local() const { return kind == Kind::kServe; }
};

}  // namespace tessera
