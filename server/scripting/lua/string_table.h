// Replaces the function that interns Lua 5.1's strings, at link time (lua.cmake).
//
// The original hashes at most 32 characters of a string. Long keys that differ in a few characters then collide, and
// creating them takes quadratic time. Redis hashes every character. The hash also determines the order of pairs(), so
// this version computes the same values as Redis.
#pragma once

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// Aborts unless the replacement is in use and the interpreter's structures have the layout that it expects.
void CheckStringTable(lua_State* lua);

}  // namespace tessera::scripting
