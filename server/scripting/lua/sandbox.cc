#include "server/scripting/lua/sandbox.h"

#include <cmath>
#include <cstdint>
#include <ctime>

#include "server/scripting/lua/interpreter.h"
#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/string_patterns.h"

namespace tessera::scripting {
namespace {

constexpr const char kReadOnly[] = "Attempt to modify a readonly table";
// Registry table: from a view to what it shows.
constexpr const char kViews[] = "tessera.views";

int RefuseChange(lua_State* lua) { return luaL_error(lua, "%s", kReadOnly); }

int RefuseUnknown(lua_State* lua) {
  if (lua_isstring(lua, 2) == 0)
    return luaL_error(lua, "Second argument to luaProtectedTableError must be a string or number");
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", lua_tostring(lua, 2));
}

// Puts the table behind a view in its place on the stack; false if it is no view.
bool LookBehind(lua_State* lua, int index) {
  if (lua_getmetatable(lua, index) == 0) return false;
  lua_pop(lua, 1);
  lua_getfield(lua, LUA_REGISTRYINDEX, kViews);
  lua_pushvalue(lua, index);
  lua_rawget(lua, -2);
  lua_remove(lua, -2);
  if (lua_isnil(lua, -1)) {
    lua_pop(lua, 1);
    return false;
  }
  lua_replace(lua, index);
  return true;
}

int RawSet(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  luaL_checkany(lua, 2);
  luaL_checkany(lua, 3);
  CheckWritable(lua, 1);
  lua_settop(lua, 3);
  lua_rawset(lua, 1);
  return 1;
}

int RawGet(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  luaL_checkany(lua, 2);
  LookBehind(lua, 1);
  lua_settop(lua, 2);
  lua_rawget(lua, 1);
  return 1;
}

int GetMetatable(lua_State* lua) {
  luaL_checkany(lua, 1);
  LookBehind(lua, 1);
  if (lua_getmetatable(lua, 1) == 0) {
    lua_pushnil(lua);
  } else {
    luaL_getmetafield(lua, 1, "__metatable");
  }
  return 1;
}

int SetMetatable(lua_State* lua) {
  const int type = lua_type(lua, 2);
  luaL_checktype(lua, 1, LUA_TTABLE);
  luaL_argcheck(lua, type == LUA_TNIL || type == LUA_TTABLE, 2, "nil or table expected");
  CheckWritable(lua, 1);
  if (luaL_getmetafield(lua, 1, "__metatable") != 0) return luaL_error(lua, "cannot change a protected metatable");
  lua_settop(lua, 2);
  lua_setmetatable(lua, 1);
  return 1;
}

int Next(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  LookBehind(lua, 1);
  lua_settop(lua, 2);
  if (lua_next(lua, 1) != 0) return 2;
  lua_pushnil(lua);
  return 1;
}

// Upvalues: the library's own function, which is faster, and Next, which sees what is behind a view.
int Pairs(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_settop(lua, 1);
  lua_pushvalue(lua, 1);
  const bool is_view = LookBehind(lua, 2);
  lua_pushvalue(lua, lua_upvalueindex(is_view ? 2 : 1));
  lua_pushvalue(lua, 1);
  lua_pushnil(lua);
  return 3;
}

// Maps a number in [0, 1) to the interval that the arguments of math.random specify. Redis computes with 32-bit
// integers, which wrap around.
lua_Number ScaleRandom(lua_State* lua, lua_Number fraction) {
  const int count = lua_gettop(lua);
  if (count == 0) return fraction;
  if (count > 2) luaL_error(lua, "wrong number of arguments");
  const int low = count == 2 ? luaL_checkint(lua, 1) : 1;
  const int high = luaL_checkint(lua, count);
  luaL_argcheck(lua, low <= high, count, "interval is empty");
  return std::floor(fraction * static_cast<int>(lua_Integer{high} - low + 1)) + low;
}

int Random(lua_State* lua) {
  lua_pushnumber(lua, ScaleRandom(lua, Interpreter::Of(lua).host().random().Next()));
  return 1;
}

int SeedRandom(lua_State* lua) {
  Interpreter::Of(lua).host().random().Seed(static_cast<uint32_t>(luaL_checkinteger(lua, 1)));
  return 0;
}

int Clock(lua_State* lua) {
  lua_pushnumber(lua, static_cast<lua_Number>(std::clock()) / CLOCKS_PER_SEC);
  return 1;
}

int OpenOs(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"clock", Clock}};
  lua_newtable(lua);
  SetFunctions(lua, kFunctions);
  return 1;
}

// Makes getmetatable return a read-only table {__index=value} in place of a metatable. Pops the value. The metatable is
// below it.
void HideMetatable(lua_State* lua) {
  lua_newtable(lua);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, "__index");
  Protect(lua);
  lua_setfield(lua, -2, "__metatable");
}

void Open(lua_State* lua, const char* name, lua_CFunction open) {
  lua_pushcfunction(lua, open);
  lua_pushstring(lua, name);
  lua_call(lua, 1, 1);
  lua_setglobal(lua, name);
}

constexpr const char* kKept[] = {"_VERSION", "assert",       "collectgarbage", "coroutine",    "error",
                                 "gcinfo",   "getmetatable", "ipairs",         "load",         "loadstring",
                                 "math",     "next",         "pairs",          "pcall",        "rawequal",
                                 "rawget",   "rawset",       "select",         "setmetatable", "string",
                                 "table",    "tonumber",     "tostring",       "type",         "unpack",
                                 "xpcall",   "bit",          "cjson",          "cmsgpack",     "struct",
                                 "os"};
constexpr const char* kLibraries[] = {"coroutine", "math",     "string", "table", "bit",
                                      "cjson",     "cmsgpack", "struct", "os"};

}  // namespace

void CheckWritable(lua_State* lua, int index) {
  if (!LookBehind(lua, index)) return;
  lua_pushstring(lua, kReadOnly);  // without a position, as in Redis
  lua_error(lua);
}

void Protect(lua_State* lua) {
  lua_newtable(lua);  // the view
  lua_createtable(lua, 0, 3);
  lua_pushvalue(lua, -3);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, RefuseChange);
  lua_setfield(lua, -2, "__newindex");
  lua_pushboolean(lua, 0);
  lua_setfield(lua, -2, "__metatable");
  lua_setmetatable(lua, -2);
  lua_getfield(lua, LUA_REGISTRYINDEX, kViews);
  lua_pushvalue(lua, -2);
  lua_pushvalue(lua, -4);
  lua_rawset(lua, -3);
  lua_pop(lua, 1);
  lua_remove(lua, -2);
}

void PushStrictTable(lua_State* lua) {
  lua_newtable(lua);
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, RefuseUnknown);
  lua_setfield(lua, -2, "__index");
  lua_getfield(lua, -1, "__index");
  HideMetatable(lua);
  lua_setmetatable(lua, -2);
}

void OpenSandbox(lua_State* lua) {
  lua_newtable(lua);
  lua_setfield(lua, LUA_REGISTRYINDEX, kViews);
  lua_pushcfunction(lua, luaopen_base);
  lua_call(lua, 0, 0);
  Open(lua, LUA_STRLIBNAME, luaopen_string);
  Open(lua, LUA_TABLIBNAME, luaopen_table);
  Open(lua, LUA_MATHLIBNAME, luaopen_math);
  Open(lua, LUA_OSLIBNAME, OpenOs);
  Open(lua, "cjson", OpenJson);
  Open(lua, "cmsgpack", OpenMessagePack);
  Open(lua, "struct", OpenStruct);

  lua_getglobal(lua, LUA_STRLIBNAME);
  SetPatternFunctions(lua);
  lua_getglobal(lua, LUA_TABLIBNAME);
  SetTableFunctions(lua);
  lua_getglobal(lua, LUA_COLIBNAME);
  SetCoroutineFunctions(lua);
  lua_getglobal(lua, LUA_MATHLIBNAME);
  constexpr luaL_Reg kRandom[] = {{"random", Random}, {"randomseed", SeedRandom}};
  SetFunctions(lua, kRandom);
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  SetControlFunctions(lua);
  lua_pop(lua, 5);
  SetStandardFunctions(lua);
  OpenBit(lua);
  lua_setglobal(lua, "bit");

  lua_register(lua, "getmetatable", GetMetatable);
  lua_register(lua, "rawset", RawSet);
  lua_register(lua, "rawget", RawGet);
  lua_register(lua, "setmetatable", SetMetatable);
  lua_getglobal(lua, "next");
  lua_register(lua, "next", Next);
  lua_getglobal(lua, "next");
  lua_pushcclosure(lua, Pairs, 2);
  lua_setglobal(lua, "pairs");

  for (const char* library : kLibraries) {
    lua_getglobal(lua, library);
    Protect(lua);
    lua_setglobal(lua, library);
  }
  // Strings find their methods in the library itself; who asks for their metatable gets a view.
  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_getglobal(lua, LUA_STRLIBNAME);
  HideMetatable(lua);
  lua_pop(lua, 2);

  PushStrictTable(lua);
  for (const char* name : kKept) {
    lua_getglobal(lua, name);
    lua_setfield(lua, -2, name);
  }
  lua_pushvalue(lua, -1);
  Protect(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "_G");
  lua_replace(lua, LUA_GLOBALSINDEX);
}

}  // namespace tessera::scripting
