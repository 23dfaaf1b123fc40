// JSON documents: JSON.* commands.
#pragma once

#include "server/values/type_descriptor.h"

namespace tessera::json {

extern const TypeDescriptor kType;

}  // namespace tessera::json
