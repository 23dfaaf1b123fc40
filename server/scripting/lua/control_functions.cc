// The standard functions that run other Lua code or the collector. These versions limit the depth of C calls, refuse
// bytecode, and do not let a script catch its own termination.
#include <cstring>
#include <string_view>

#include "server/scripting/lua/interpreter.h"
#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/loader.h"

namespace tessera::scripting {
namespace {

// ---- errors

// As in Redis, the script receives the text of a command's error, not the table that carries it.
int ProtectedCall(lua_State* lua) {
  const Interpreter& self = Interpreter::Of(lua);
  self.CheckStack(lua);
  if (lua_gettop(lua) == 0) lua_pushboolean(lua, 1);  // Redis's message names a boolean
  const int status = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0);
  if (status != 0 && self.ended()) return lua_error(lua);
  lua_pushboolean(lua, status == 0);
  lua_insert(lua, 1);
  if (status != 0 && lua_istable(lua, -1)) {
    lua_pushliteral(lua, "err");
    lua_rawget(lua, -2);
    if (lua_isstring(lua, -1) != 0) lua_replace(lua, -2);  // otherwise Redis returns the table and its field
  }
  return lua_gettop(lua);
}

// The upvalue is the script's handler. It is skipped when the hook ends the script, because no hook could end it.
int HandleError(lua_State* lua) {
  if (Interpreter::Of(lua).ended()) return 1;
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, 1, 1);
  return 1;
}

int CallWithHandler(lua_State* lua) {
  const Interpreter& self = Interpreter::Of(lua);
  self.CheckStack(lua);
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  if (lua_isfunction(lua, 2)) lua_pushcclosure(lua, HandleError, 1);
  lua_insert(lua, 1);
  const int status = lua_pcall(lua, 0, LUA_MULTRET, 1);
  if (status != 0 && self.ended()) return lua_error(lua);
  lua_pushboolean(lua, status == 0);
  lua_replace(lua, 1);
  return lua_gettop(lua);
}

// ---- loading code

// Returns nil and the message on top of the stack.
int ReturnFailure(lua_State* lua) {
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

int LoadString(lua_State* lua) {
  Interpreter::Of(lua).CheckStack(lua);
  const std::string_view code = CheckText(lua, 1);
  return LoadText(lua, code, luaL_optstring(lua, 2, code.data())) == 0 ? 1 : ReturnFailure(lua);
}

// Calls the reader function until the end of the code, and returns all of it.
int ReadPieces(lua_State* lua) {
  Pacer pacer(lua);
  luaL_Buffer code;
  luaL_buffinit(lua, &code);
  for (bool is_first = true;; is_first = false, pacer.Step()) {
    lua_pushvalue(lua, 1);
    lua_call(lua, 0, 1);
    if (!lua_isnil(lua, -1) && lua_isstring(lua, -1) == 0) {
      luaL_where(lua, 2);  // the caller of load
      lua_pushliteral(lua, "reader function must return a string");
      lua_concat(lua, 2);
      return lua_error(lua);
    }
    if (!lua_isnil(lua, -1) && lua_objlen(lua, -1) > 0) {
      luaL_addvalue(&code);
      continue;
    }
    lua_pop(lua, 1);
    if (!is_first) break;  // Lua 5.1 peeks at the first piece, and reads again if there was none
  }
  luaL_pushresult(&code);
  return 1;
}

// The code is read completely before it is parsed. A reader that collects garbage during the parse can free objects
// that Lua 5.1's parser still uses.
int Load(lua_State* lua) {
  if (lua_type(lua, 1) == LUA_TSTRING) return LoadString(lua);
  Interpreter& self = Interpreter::Of(lua);
  self.CheckStack(lua);
  const char* const name = luaL_optstring(lua, 2, "=(load)");
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  lua_pushcfunction(lua, ReadPieces);
  lua_pushvalue(lua, 1);
  if (lua_pcall(lua, 1, 1, 0) != 0) return self.ended() ? lua_error(lua) : ReturnFailure(lua);
  return LoadText(lua, CheckText(lua, -1), name) == 0 ? 1 : ReturnFailure(lua);
}

// The upvalue is the interpreter's own function.
int CollectGarbage(lua_State* lua) {
  Interpreter& self = Interpreter::Of(lua);
  self.LookSoon();
  const char* const option = luaL_optstring(lua, 1, "collect");
  if (std::strcmp(option, "collect") == 0) {
    self.CollectGarbage();
    lua_pushinteger(lua, 0);
    return 1;
  }
  if (std::strcmp(option, "count") != 0) self.OnCollectorChanged();
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

// ---- coroutines

// Returns why the coroutine cannot be resumed, or null.
const char* WhyNotResumable(lua_State* lua, lua_State* thread) {
  if (thread == lua) return "running";
  if (lua_status(thread) == LUA_YIELD) return nullptr;
  if (lua_status(thread) != 0) return "dead";
  if (lua_Debug frame; lua_getstack(thread, 0, &frame) != 0) return "normal";
  return lua_gettop(thread) == 0 ? "dead" : nullptr;
}

// A memory error in a coroutine that is not running has no handler, and would end the process.
bool GrowStack(Interpreter& self, lua_State* thread, int slots) {
  const Interpreter::Unlimited unlimited(self);
  return lua_checkstack(thread, slots) != 0;
}

// Passes the top `arguments` values to the coroutine. Returns the number of its results, or -1 with an error on top.
int ResumeThread(lua_State* lua, lua_State* thread, int arguments) {
  Interpreter& self = Interpreter::Of(lua);
  self.CheckStack(lua);
  self.Look(lua);  // every switch restarts the hook's count
  if (const char* const state = WhyNotResumable(lua, thread)) {
    lua_pushfstring(lua, "cannot resume %s coroutine", state);
    return -1;
  }
  if (!GrowStack(self, thread, arguments + 1)) luaL_error(lua, "too many arguments to resume");
  lua_xmove(lua, thread, arguments);
  self.SwitchTo(thread);
  lua_setlevel(lua, thread);  // passes on the count of nested C calls
  const int status = lua_resume(thread, arguments);
  self.SwitchTo(lua);
  if (self.ended()) self.Look(lua);
  if (status != 0 && status != LUA_YIELD) {
    lua_xmove(thread, lua, 1);
    return -1;
  }
  const int results = lua_gettop(thread);
  if (lua_checkstack(lua, results + 1) == 0) luaL_error(lua, "too many results to resume");
  lua_xmove(thread, lua, results);
  return results;
}

int Resume(lua_State* lua) {
  lua_State* const thread = lua_tothread(lua, 1);
  if (thread == nullptr) return luaL_argerror(lua, 1, "coroutine expected");
  const int results = ResumeThread(lua, thread, lua_gettop(lua) - 1);
  const int values = results < 0 ? 1 : results;
  lua_pushboolean(lua, results >= 0);
  lua_insert(lua, -(values + 1));
  return values + 1;
}

// The upvalue is the coroutine.
int ResumeWrapped(lua_State* lua) {
  const int results = ResumeThread(lua, lua_tothread(lua, lua_upvalueindex(1)), lua_gettop(lua));
  if (results >= 0) return results;
  if (lua_isstring(lua, -1) != 0) {
    luaL_where(lua, 1);
    lua_insert(lua, -2);
    lua_concat(lua, 2);
  }
  return lua_error(lua);
}

// The upvalue is coroutine.create.
int Wrap(lua_State* lua) {
  lua_tocfunction(lua, lua_upvalueindex(1))(lua);
  lua_pushcclosure(lua, ResumeWrapped, 1);
  return 1;
}

}  // namespace

void SetControlFunctions(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"pcall", ProtectedCall}, {"xpcall", CallWithHandler}, {"load", Load}, {"loadstring", LoadString}};
  SetFunctions(lua, kFunctions);
  lua_getfield(lua, -1, "collectgarbage");
  lua_pushcclosure(lua, CollectGarbage, 1);
  lua_setfield(lua, -2, "collectgarbage");
}

void SetCoroutineFunctions(lua_State* lua) {
  lua_pushcfunction(lua, Resume);
  lua_setfield(lua, -2, "resume");
  lua_getfield(lua, -1, "create");
  lua_pushcclosure(lua, Wrap, 1);
  lua_setfield(lua, -2, "wrap");
}

}  // namespace tessera::scripting
