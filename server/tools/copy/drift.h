// Some values differ between two servers although both have run the same commands. `compare` accepts that.
#pragma once

#include <string_view>

#include "server/config/config.h"

namespace tessera::tools {

// Each server builds its own graph of a vector set, and rounds the vectors in its own way. With `across_vendors`, it
// also accepts top-k sketches, which draw random numbers, and t-digests, which Redis compresses at every read.
bool HasOnlyDrifted(std::string_view payload, std::string_view other, bool across_vendors,
                    const config::Config& config);

}  // namespace tessera::tools
