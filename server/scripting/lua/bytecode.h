// Inspects the output of Lua 5.1's lua_dump.
#pragma once

#include <string_view>

namespace tessera::scripting {

// Whether the function, or a function nested in it, assigns a global variable.
bool BytecodeAssignsGlobals(std::string_view bytecode);

}  // namespace tessera::scripting
