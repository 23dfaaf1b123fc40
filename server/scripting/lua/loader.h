// Compiles Lua source text. Accepts the same syntax as Redis.
#pragma once

#include <string_view>

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// As luaL_loadbuffer, but never accepts bytecode: nothing verifies it.
int LoadText(lua_State* lua, std::string_view code, const char* name);

}  // namespace tessera::scripting
