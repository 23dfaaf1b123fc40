// The libraries that Redis adds to Lua, and replacements for standard functions that could stall or crash the server.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// Each of these pushes its library.
void OpenBit(lua_State* lua);         // bit
int OpenJson(lua_State* lua);         // cjson
int OpenMessagePack(lua_State* lua);  // cmsgpack
int OpenStruct(lua_State* lua);       // struct

// Each of these changes the library on top of the stack.
void SetControlFunctions(lua_State* lua);    // the globals: pcall, xpcall, load, loadstring, collectgarbage
void SetCoroutineFunctions(lua_State* lua);  // coroutine: resume, wrap
void SetTableFunctions(lua_State* lua);      // table: insert, remove, move, foreachi, sort

// Replaces unpack and string.rep, which can crash or stall the server. Adds coroutine.isyieldable.
void SetStandardFunctions(lua_State* lua);

// Adds functions to the table on top of the stack.
inline void SetFunctions(lua_State* lua, std::span<const luaL_Reg> functions) {
  for (const luaL_Reg& function : functions) {
    lua_pushcfunction(lua, function.func);
    lua_setfield(lua, -2, function.name);
  }
}

// As lua_tolstring.
inline std::string_view TextAt(lua_State* lua, int index) {
  size_t length = 0;
  const char* const text = lua_tolstring(lua, index, &length);
  return {text, length};
}

// As luaL_checklstring. A NUL follows the text.
inline std::string_view CheckText(lua_State* lua, int index) {
  size_t length = 0;
  const char* const text = luaL_checklstring(lua, index, &length);
  return {text, length};
}

}  // namespace tessera::scripting
