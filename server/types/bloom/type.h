// Bloom filters: BF.* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::bloom {

inline constexpr std::string_view kModuleFiles[] = {"redisbloom.so", "rebloom.so", "libvalkey_bloom.so"};
inline constexpr Module kModule = {.name = "bf", .version = 80800, .files = kModuleFiles};

extern const TypeDescriptor kType;

}  // namespace tessera::bloom
