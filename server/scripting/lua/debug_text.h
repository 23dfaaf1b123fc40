// Lua's values and the replies of commands as the debugger shows them: one line each.
#pragma once

#include <string>

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// {1; "two"; {["key"]=true}}
std::string ValueText(lua_State* lua, int index);

// The value that a reply has become: [1,"two",NULL]. `version`: of the protocol that the script has chosen.
std::string ReplyText(lua_State* lua, int index, int version);

}  // namespace tessera::scripting
