// Top-k sketches: TOPK.* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::top_k {

extern const TypeDescriptor kType;

}  // namespace tessera::top_k
