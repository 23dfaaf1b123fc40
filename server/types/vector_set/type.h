// Vector sets: VADD, VSIM and the other V* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::vector_set {

extern const TypeDescriptor kType;

}  // namespace tessera::vector_set
