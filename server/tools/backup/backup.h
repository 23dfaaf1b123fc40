// `tessera-cluster backup`. coverage.h explains how it deals with slots that move.
#pragma once

#include "server/tools/deployment/connection.h"

namespace tessera::tools {

Error RunBackup(const Arguments& arguments, const Connector& connector);

}  // namespace tessera::tools
