// The C interface of Lua 5.1.
//
// Lua raises errors with longjmp, which runs no destructors. A function that can raise an error, or that allocates from
// Lua outside Interpreter::Unlimited, must therefore own nothing. Lua also does not grow the stack by itself: call
// lua_checkstack before pushing more than LUA_MINSTACK values.
#pragma once

#include <lua5.1/lua.hpp>  // IWYU pragma: export
