// Search has no values of its own. Its descriptor brings the commands, the options and the state.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::search {

inline constexpr std::string_view kModuleFiles[] = {"redisearch.so", "module-oss.so"};
inline constexpr Module kModule = {.name = "search", .version = 80800, .files = kModuleFiles};

extern const TypeDescriptor kType;

}  // namespace tessera::search
