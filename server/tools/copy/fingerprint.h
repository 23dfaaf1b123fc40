// A hash of the contents of a DUMP payload, which is the same for all encodings and servers. Unlike DEBUG DIGEST, it
// covers consumer groups and the expiry times of elements.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/config/config.h"
#include "server/values/value_builder.h"

namespace tessera::tools {

// Nothing if the payload cannot be read.
std::optional<BuiltValue> ValueIn(std::string_view payload, const config::Config& config);
// 0 for an empty payload.
uint64_t FingerprintOf(std::string_view payload, const config::Config& config);

}  // namespace tessera::tools
