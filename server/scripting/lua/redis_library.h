// The table `redis` of scripts (and `server`, as Valkey calls it).
#pragma once

#include "server/scripting/lua/interpreter.h"
#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// Leaves the table on the stack.
void PushRedisLibrary(lua_State* lua, Purpose purpose);
// What a library sees of it while it is loaded.
void PushLoadingLibrary(lua_State* lua);

}  // namespace tessera::scripting
