// string.find, match, gmatch and gsub with the patterns of Lua 5.1. Some patterns take minutes on a long string
// ("^(.-)%s*$" with many blanks), and Lua's own functions cannot be interrupted: here the script's host is asked all
// the while, as between instructions.
#pragma once

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// Puts them into the library of strings, which is on top of the stack.
void SetPatternFunctions(lua_State* lua);

}  // namespace tessera::scripting
