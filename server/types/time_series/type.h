// Time series: TS.* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::time_series {

extern const TypeDescriptor kType;

}  // namespace tessera::time_series
