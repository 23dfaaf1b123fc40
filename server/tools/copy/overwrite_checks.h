// Finds out whether `copy --overwrite` can finish, before it changes the target's data.
#pragma once

#include "server/tools/copy/copy_plan.h"

namespace tessera::tools {

// `found` has the primaries of each source. Unless their INFO shows that the data fits, this reads all of it once.
Error FindRiskOfOverwriting(CopyJob& job, const std::vector<Primaries>& found, const CopyPlan& plan,
                            const CopyTarget& target);

}  // namespace tessera::tools
