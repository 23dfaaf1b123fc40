// The globals of a script: what Redis lets it see of Lua's libraries, and none of it can be changed.
#pragma once

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// Puts a read-only view in place of the table on top of the stack.
void Protect(lua_State* lua);

// Raises an error if the table at this positive index is a read-only view. Functions that write raw must call it.
void CheckWritable(lua_State* lua, int index);

// Leaves an empty table of globals on the stack: to read what is not there is an error.
void PushStrictTable(lua_State* lua);

// Makes a view of the globals the environment of all code compiled from now on. Leaves the globals themselves on the
// stack, to which more may be added.
void OpenSandbox(lua_State* lua);

}  // namespace tessera::scripting
