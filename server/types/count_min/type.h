// Count-min sketches: CMS.* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::count_min {

extern const TypeDescriptor kType;

}  // namespace tessera::count_min
