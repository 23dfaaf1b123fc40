// A copy between deployments with different hash prefixes. The keys of one slot of the source may then be in any slots
// of the target. So each change gets a new slot, and each slot of the target stores the positions of all slots of the
// source, as a nested position:
//
//   ;0-99=POSITION;100-16383=POSITION;
#pragma once

#include <string>

#include "server/tools/feed/command_keys.h"

namespace tessera::tools {

// The same changes, with the slots that they have on the target.
std::string Rehashed(std::string_view changes, const cluster::HashPrefixes& of_target, CommandKeys& command);

bool IsNested(std::string_view position);
std::string Nested(const Positions& of_source);
// Has all slots. They are busy unless `position` is nested and names them.
Positions Unnested(std::string position);

}  // namespace tessera::tools
