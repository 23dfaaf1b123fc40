// Deals with a replica that refuses to start. The cluster serves without it, and its primary can replace its data.
#pragma once

#include <optional>

#include "server/tools/supervisor/cluster_directory.h"
#include "server/tools/supervisor/setup.h"

namespace tessera::tools::supervisor {

// The number of the node's primary, if the saved configuration shows the node as a replica.
std::optional<int> SavedPrimaryOf(const Setup& setup, const ClusterDirectory& directory, int number);

// Sets the replica's data files aside, so that it synchronises at its next start. The primary must be serving,
// because the files might otherwise be the last copy. With `has_waited`, it need only have loaded its own files.
Error RepairReplica(const Setup& setup, ClusterDirectory& directory, int number, int primary, bool has_waited);

}  // namespace tessera::tools::supervisor
