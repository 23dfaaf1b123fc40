// What an RDB image of this server says of itself, for the dump file and for the base of the append-only file alike.
// Loop thread.
#pragma once

#include <cstdint>

#include "server/durability/snapshot_job.h"
#include "server/execution/stream.h"

namespace tessera {

class ServerState;

// Of the dataset as it is now: to be used at once, as it refers to texts of `server_state`.
SnapshotOptions RdbOptions(const config::Config& config, const store::Keyspace& keyspace,
                           const ServerState& server_state, const ReplicationStream& stream, int64_t now_s);

// A file of the server's own leaves out keys whose slots are not here yet, and then nobody may go on from it. Replicas,
// and the log that goes on with them, need them.
SnapshotOptions OwnFileOptions(const config::Config& config, const store::Keyspace& keyspace,
                               const ServerState& server_state, const ReplicationStream& stream, int64_t now_s);

}  // namespace tessera
