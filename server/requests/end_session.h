// Removes a client from the registries that refer to its session.
#pragma once

#include "server/clients/blocking.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/clients/monitors.h"
#include "server/clients/pubsub.h"
#include "server/clients/watches.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/services.h"
#include "server/execution/tracking.h"

namespace tessera {

// Ends the session's watches, subscriptions, tracking, monitoring and blocking.
inline void EndSubscriptions(Services& services, Session& session) {
  services.watches.Unwatch(session);
  services.pubsub.Forget(session);
  services.tracking.Stop(session);
  services.monitors.Remove(session);
  services.blocking.Forget(session);
}

inline void EndSession(Services& services, Session& session) {
  EndSubscriptions(services, session);
  services.offloads.Forget(session);
  services.clients.Remove(session);
  services.client_limits.Forget(session);
  if (services.cluster != nullptr) services.cluster->transactions().EndPause(session);
}

}  // namespace tessera
