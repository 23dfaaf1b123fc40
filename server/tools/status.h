// `tessera-cluster status`: prints what the status page shows.
#pragma once

#include "server/tools/deployment/connection.h"

namespace tessera::tools {

// Returns the exit code: 0, or 1 if there is a problem, or 3 if the given node does not reply.
int RunStatus(const Arguments& arguments, const Connector& connector);

}  // namespace tessera::tools
