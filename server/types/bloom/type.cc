#include "server/types/bloom/type.h"

#include "server/types/bloom/codec.h"
#include "server/types/bloom/commands.h"

namespace tessera::bloom {

const TypeDescriptor kType = {
    .name = "MBbloom--",
    .module = kModule,
    .version = 4,
    .oldest_version = 1,
    .newest_version = 4,
    .load = Load,
    .feature = ModuleFeature("tessera-bloom", "Bloom filters"),
    .acl_category = "bloom",
    .commands = Commands(),
    .options = Options(),
    .arguments = ModuleArguments(),
};

}  // namespace tessera::bloom
