// Outside a cluster, a replica sends a client that has declared CLIENT CAPA redirect to its primary.
#pragma once

#include "protocol/error.h"
#include "server/clients/session.h"
#include "server/rows/command.h"

namespace tessera {

class Replication;

// Whether a replica redirects this client's commands with these flags.
bool NeedsPrimary(const Session& session, uint64_t flags);
Error RedirectToPrimary(const Replication& replication);

}  // namespace tessera
