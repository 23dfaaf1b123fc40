// The command line of a node: the user's server options, and then those that make it a member of this cluster.
#pragma once

#include "server/tools/supervisor/cluster_directory.h"
#include "server/tools/supervisor/memory_shares.h"
#include "server/tools/supervisor/setup.h"

namespace tessera::tools::supervisor {

std::vector<std::string> NodeCommand(const Setup& setup, const ClusterDirectory& directory, int number,
                                     const NodeShares& shares);

}  // namespace tessera::tools::supervisor
