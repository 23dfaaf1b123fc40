// Files and sockets that the process may have open.
#pragma once

#include <cstdint>

namespace tessera {

// For the connections of nodes and operators beyond maxclients (frontend/reserve.h).
inline constexpr int64_t kFilesBeyondMaxClients = 2464;

// Raises the process's limit for this many clients and the reserve; returns how many clients it allows now.
int64_t ReserveFiles(int64_t clients, bool in_cluster);
// How many of kFilesBeyondMaxClients the limit allows. The clients come first, as in Redis.
int64_t FilesBeyondMaxClients(int64_t clients, bool in_cluster);

}  // namespace tessera
