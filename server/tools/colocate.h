// `tessera-cluster colocate`: moves the slots that are used together onto one shard, by atomic migration.
#pragma once

#include "server/tools/deployment/connection.h"

namespace tessera::tools {

Error RunColocate(const Arguments& arguments, const Connector& connector);

}  // namespace tessera::tools
