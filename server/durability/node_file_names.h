// Gives a server its own data files if another kind of server uses the configured ones in the same dir.
//
// A node of a cluster or a failover group locks the configured names of its RDB file and its AOF. If another process
// has such a lock, the node adds the stem of its cluster-config-file to dbfilename or appenddirname. It records that in
// a file NAME.owner, so the order of later starts does not matter. A node that is alone has no such record.
//
// A standalone server does the same with appenddirname, if a server with another dbfilename has the AOF's lock.
#pragma once

#include "protocol/error.h"
#include "server/config/config.h"
#include "server/durability/locked_file.h"

namespace tessera {

// Changes the names in `config`, and gives the two locks their paths. Call it in dir, before any data file is read. An
// error must stop the start.
Error ChooseNodeFileNames(config::Config& config, LockedFile& rdb_lock, LockedFile& aof_lock);

}  // namespace tessera
