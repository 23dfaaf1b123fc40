// Decides for each request whether this node serves it, by the redirection rules of the Redis Cluster specification. It
// changes no data. Loop thread.
#pragma once

#include <span>
#include <string_view>
#include <vector>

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
  // For a blocked client, whose key may have moved.
  Route RouteOfWaiting(const Session& session, const CommandRow& row, std::string_view key) const;

 private:
  struct Query;

  Route RouteSlowly(Session& session, const CommandRow& row, Argv argv);
  // For a forwarded request with keys of several slots.
  bool ServesAllSlotsOf(const Session& session, const CommandRow& row, Argv argv);
  // Anything but kServe ends the request.
  Route::Kind AddKeys(Query& query, const CommandRow& row, Argv argv);
  Route::Kind AddWatchedKeys(Query& query, const Session& session);
  void SelectIn(Query& query, std::string_view index) const;
  Route Judge(const Query& query, const Session& session) const;

  Services& services_;
  const StaleCopies& stale_copies_;
  const cluster::Core* core_ = nullptr;
  cluster::SlotSet settled_;  // this node's slots that do not move, while the cluster is ok
  std::vector<KeyPosition> key_scratch_;
  FootprintFinder footprints_{services_.keyspace};
};

inline bool NeedsRouting(const Session& session, const CommandRow& row) {
  return !row.keys.empty() || (row.has(kEndsTransaction) && session.transaction.open);
}

}  // namespace tessera
