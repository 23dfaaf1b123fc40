// Reads the versions of ReJSON-RL. u is unsigned, i signed, d a double, s a string.
//
//   0     node = u 1 (null) | u 2, s | u 4, d | u 8, i | u 16, s "1" or "0" | u 64, u count, nodes
//                | u 32, u count, and for each member: u 128, s name, node
//   1, 2  s JSON text, u n, and two more strings if n > 0 (an index that no longer exists)
//   3     s JSON text
//   4     s CBOR (cbor.h)
#pragma once

#include <memory>

#include "server/values/type_descriptor.h"

namespace tessera::json {

std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

}  // namespace tessera::json
