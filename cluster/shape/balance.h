// Chooses the failovers that balance the primaries over zones and hosts. Private to the planner.
#pragma once

#include <optional>

#include "cluster/shape/layout.h"
#include "cluster/shape/planner.h"

namespace tessera::cluster::shape {

// Nothing if no failover improves the balance.
std::optional<Plan> NextBalancing(const Layout& layout);

}  // namespace tessera::cluster::shape
