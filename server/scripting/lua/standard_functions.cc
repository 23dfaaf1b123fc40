#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/scratch_buffer.h"

namespace tessera::scripting {
namespace {

// In Lua's own function, the number of results overflows.
int UnpackTable(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(lua, 2, 1);
  const int64_t last = lua_isnoneornil(lua, 3) ? static_cast<int>(lua_objlen(lua, 1)) : luaL_checkint(lua, 3);
  if (first > last) return 0;
  const int64_t count = last - first + 1;
  if (count > LUAI_MAXCSTACK || lua_checkstack(lua, static_cast<int>(count)) == 0)
    return luaL_error(lua, "too many results to unpack");
  for (int64_t i = first; i <= last; ++i) lua_rawgeti(lua, 1, static_cast<int>(i));
  return static_cast<int>(count);
}

// Lua's own function copies byte by byte, and takes seconds to repeat an empty string.
int Repeat(lua_State* lua) {
  const std::string_view text = CheckText(lua, 1);
  const size_t size = text.size() * static_cast<size_t>(std::max(luaL_checkint(lua, 2), 0));
  ScratchBuffer result(lua);
  if (size > 0) {
    char* const out = result.Extend(size);
    std::ranges::copy(text, out);
    for (size_t done = text.size(); done < size; done *= 2) std::memcpy(out + done, out, std::min(done, size - done));
  }
  result.Push();
  return 1;
}

// A coroutine can yield unless a C function is among its callers.
int IsYieldable(lua_State* lua) {
  bool is_yieldable = lua_pushthread(lua) == 0;
  lua_Debug frame{};
  for (int level = 1; is_yieldable && lua_getstack(lua, level, &frame) != 0; ++level)
    is_yieldable = lua_getinfo(lua, "S", &frame) != 0 && std::strcmp(frame.what, "C") != 0;
  lua_pushboolean(lua, is_yieldable);
  return 1;
}

void Set(lua_State* lua, const char* library, const char* name, lua_CFunction function) {
  lua_getglobal(lua, library);
  lua_pushcfunction(lua, function);
  lua_setfield(lua, -2, name);
  lua_pop(lua, 1);
}

}  // namespace

void SetStandardFunctions(lua_State* lua) {
  lua_register(lua, "unpack", UnpackTable);
  Set(lua, LUA_STRLIBNAME, "rep", Repeat);
  Set(lua, LUA_COLIBNAME, "isyieldable", IsYieldable);
}

}  // namespace tessera::scripting
