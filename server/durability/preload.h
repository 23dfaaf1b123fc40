// The option preload-file: a start from a backup, instead of the server's own files.
#pragma once

#include <string_view>

#include "persistence/aof/recovery.h"

namespace tessera {

// `value` is rdb:PATH or aof:PATH. A missing file is an error, and the plan never allows a file to be cut.
persistence::Result<persistence::RecoveryPlan> PlanPreload(persistence::FileSystem& files, std::string_view value);

}  // namespace tessera
