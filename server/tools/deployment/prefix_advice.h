// Advice on the hash prefixes of a cluster that is about to get data. They cannot be changed afterwards. Each function
// returns an empty text if it has none.
#pragma once

#include <string>

#include "server/tools/deployment/primaries.h"

namespace tessera::tools {

std::string WarningOfOtherPrefixes(const cluster::HashPrefixes& of_source, const Primaries& target);

// Looks for well-known queues among the first keys of each primary.
std::string ProposalForQueues(const Connector& connector, const Primaries& source, const KeyFilter& filter,
                              const Primaries& target);

}  // namespace tessera::tools
