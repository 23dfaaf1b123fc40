// Decides for each request whether this node serves it, by the redirection rules of the Redis Cluster specification. It
// changes no data. Loop thread.
#pragma once

#include <span>
#include <string_view>

#include "cluster/core.h"
#include "server/clients/session.h"
#include "server/cluster/migration/stale_copies.h"
#include "server/execution/footprint.h"
#include "server/execution/route.h"
#include "server/execution/services.h"
#include "server/rows/command_table.h"

namespace tessera {

class Router {
 public:
  using Argv = std::span<const std::string_view>;

  // A command's flags can depend on `services`, as those of a script do.
  Router(Services& services, const StaleCopies& stale_copies) : services_(services), stale_copies_(stale_copies) {}

  // Call it before the first request, and whenever the slot map or the cluster's state has changed.
  void Refresh(const cluster::Core& core);
  // EXEC is routed by the commands that its session has queued.
  Route RouteOf(Session& session, const CommandRow& row, Argv argv);
  // What the route of a footprint depends on besides its keys.
  struct Sender {
    bool asking = false, readonly = false;  // after ASKING; after READONLY
    bool routes_watches = false;            // a watched key that has left this node could change unnoticed
    bool has_left_database = false;         // a script has selected another database than its caller's
  };
  Route RouteOf(const Footprint& footprint, const Sender& sender) const;
  // Whether a read in this slot is served here, whichever keys exist. The I/O threads call it.
  bool ServesAnyRead(cluster::Slot slot, bool after_readonly) const;
  // For a blocked client, whose key may have moved.
  Route RouteOfWaiting(const Session& session, const CommandRow& row, std::string_view key) const;

 private:
  struct SlotKeys;

  Route RouteSlowly(Session& session, const CommandRow& row, Argv argv);
  // For a forwarded request with keys of several slots.
  bool ServesAllSlotsOf(const Footprint& footprint);
  bool HasSlotByPrefix(std::string_view key, cluster::Slot slot) const;
  void AddKey(const Footprint::Key& key, SlotKeys& keys) const;
  Route Judge(const Footprint& footprint, const SlotKeys& keys, const Sender& sender) const;

  Services& services_;
  const StaleCopies& stale_copies_;
  const cluster::Core* core_ = nullptr;
  cluster::SlotSet settled_;  // this node's slots that do not move, while the cluster is ok
  FootprintBuilder footprints_{services_};
};

inline bool NeedsRouting(const Session& session, const CommandRow& row) {
  return !row.keys.empty() || (row.has(kEndsTransaction) && session.transaction.open);
}

}  // namespace tessera
