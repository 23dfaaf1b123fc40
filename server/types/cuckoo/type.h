// Cuckoo filters: CF.* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::cuckoo {

extern const TypeDescriptor kType;

}  // namespace tessera::cuckoo
