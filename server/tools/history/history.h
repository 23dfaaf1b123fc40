// `tessera-cluster backup --follow`, `restore --until` and `history`.
#pragma once

#include "server/tools/deployment/connection.h"

namespace tessera::tools {

// Returns only after an error.
Error RunContinuousBackup(const Arguments& arguments, const Connector& connector);

// Whether the arguments of `restore` are for RunRestoreUntil.
bool RestoresHistory(const Arguments& arguments);
Error RunRestoreUntil(const Arguments& arguments, const Connector& connector);

Error RunHistory(const Arguments& arguments);

}  // namespace tessera::tools
