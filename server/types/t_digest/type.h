// t-digests: TDIGEST.* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::t_digest {

extern const TypeDescriptor kType;

}  // namespace tessera::t_digest
