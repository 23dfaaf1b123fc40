// Writes a ModuleValue in steps. The conditions of WalkValue apply.
#pragma once

#include <memory>

#include "persistence/aof/aof_writer.h"
#include "server/values/type_descriptor.h"
#include "server/values/value_walk.h"

namespace tessera {

std::unique_ptr<ValueWalk> WalkModuleValue(const ModuleValue& value, const persistence::EntryHeader& header);

// The same as commands, which go to `writer` instead of the walk's visitor. Unless the type has commands of its own,
// that is RESTORE. A large payload is collected in the key by SET and APPEND, and RESTORE-APPENDED then converts it.
std::unique_ptr<ValueWalk> WalkModuleValueAsCommands(const ModuleValue& value, const persistence::EntryHeader& header,
                                                     persistence::AofCommandWriter& writer);

}  // namespace tessera
