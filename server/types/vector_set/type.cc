#include "server/types/vector_set/type.h"

#include "server/types/vector_set/codec.h"
#include "server/types/vector_set/commands.h"

namespace tessera::vector_set {

const TypeDescriptor kType = {
    .name = "vectorset",
    .module = {.name = "vectorset", .version = 1},
    .load = Load,
    .stays_when_empty = false,
    .feature = {.capability = "tessera-vector-sets", .name = "vector sets", .servers = "Redis 8 or Tessera"},
    .commands = Commands(),
};

}  // namespace tessera::vector_set
