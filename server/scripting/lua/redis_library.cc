#include "server/scripting/lua/redis_library.h"

#include <sha1.h>

#include <algorithm>
#include <cmath>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "protocol/number.h"
#include "server/base/version.h"
#include "server/scripting/flags.h"
#include "server/scripting/lua/debugger.h"
#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/sandbox.h"
#include "server/scripting/lua/values.h"

namespace tessera::scripting {
namespace {

constexpr int kLogLevelMax = 3;
constexpr int kToFile = 1, kToReplicas = 2;
// For the values of a command's reply that are nested in each other.
constexpr int kStackForReply = 48;

// A table {err=text}, to be thrown or returned.
void PushError(lua_State* lua, std::string_view text) {
  lua_createtable(lua, 0, 1);
  lua_pushlstring(lua, text.data(), text.size());
  lua_setfield(lua, -2, "err");
}

int Fail(lua_State* lua, std::string_view text) {
  PushError(lua, text);
  return lua_error(lua);
}

// The arguments as a command: false if one is neither a string nor a number. Numbers become the text that a client
// would send.
bool ReadCommand(lua_State* lua, std::vector<std::string_view>& argv) {
  const int count = lua_gettop(lua);
  argv.clear();
  for (int i = 1; i <= count; ++i) {
    if (lua_type(lua, i) == LUA_TNUMBER) {
      const double value = lua_tonumber(lua, i);
      char text[protocol::kMaxDoubleChars];
      constexpr double kWhole = 0x1p62;  // Redis writes larger integers as it writes fractions
      const size_t length = value >= -kWhole && value <= kWhole && value == std::trunc(value)
                                ? protocol::WriteInt64(static_cast<int64_t>(value), text)
                                : protocol::WriteDouble(value, text);
      if (std::isnan(value) && std::signbit(value)) {
        lua_pushliteral(lua, "-nan");
      } else {
        lua_pushlstring(lua, text, length);
      }
      lua_replace(lua, i);
    } else if (lua_type(lua, i) != LUA_TSTRING) {
      return false;
    }
    argv.push_back(TextAt(lua, i));
  }
  return true;
}

// Runs the command in Interpreter::argv and pushes its reply. Returns true if that is an error.
bool RunCommand(lua_State* lua, Interpreter& self) {
  bool is_error = false, is_complete = false;
  {
    // An error must not unwind a command. If the reply does not fit, the script fails after the command.
    const Interpreter::Unlimited unlimited(self);
    LuaReply values(lua, self.version(), self.budget());
    protocol::ReplyWriter reply(&values, self.version());
    self.host().Call(self.argv(), reply);
    if (self.debugger() != nullptr) [[unlikely]]
      self.debugger()->OnCommand(lua, self.argv());
    is_error = values.is_error();
    is_complete = values.is_complete();
  }
  if (!is_complete) self.FailForMemory(lua);
  return is_error;
}

// Returns the reply, and whether it is an error.
int RunCommandInNewFrame(lua_State* lua) {
  luaL_checkstack(lua, kStackForReply, "too many nested calls");
  lua_pushboolean(lua, RunCommand(lua, Interpreter::Of(lua)));
  return 2;
}

// Leaves the reply on the stack; true if it is an error.
bool CallCommand(lua_State* lua) {
  if (lua_gettop(lua) == 0) {
    PushError(lua, "ERR Please specify at least one argument for this redis lib call");
    return true;
  }
  Interpreter& self = Interpreter::Of(lua);
  if (!ReadCommand(lua, self.argv())) {
    PushError(lua, "ERR Lua redis lib command arguments must be strings or integers");
    return true;
  }
  if (lua_checkstack(lua, kStackForReply) != 0) [[likely]]
    return RunCommand(lua, self);
  // One C function may use 8,000 slots of the stack, and the arguments have taken them.
  lua_pushcfunction(lua, RunCommandInNewFrame);
  lua_call(lua, 0, 2);
  const bool is_error = lua_toboolean(lua, -1) != 0;
  lua_pop(lua, 1);
  return is_error;
}

int Call(lua_State* lua) { return CallCommand(lua) ? lua_error(lua) : 1; }

int CallCatching(lua_State* lua) {
  CallCommand(lua);
  return 1;
}

int MayRun(lua_State* lua) {
  if (lua_gettop(lua) == 0) return Fail(lua, "ERR Please specify at least one argument for this redis lib call");
  Interpreter& self = Interpreter::Of(lua);
  if (!ReadCommand(lua, self.argv()))
    return Fail(lua, "ERR Lua redis lib command arguments must be strings or integers");
  const std::optional<bool> verdict = self.host().MayRun(self.argv());
  if (!verdict) return Fail(lua, "ERR Invalid command passed to redis.acl_check_cmd()");
  lua_pushboolean(lua, *verdict);
  return 1;
}

// Upvalue: "ok" or "err".
int MakeReply(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
    PushError(lua, "ERR wrong number or type of arguments");
    return 1;
  }
  const bool is_error = TextAt(lua, lua_upvalueindex(1)) == "err";
  std::string_view text = TextAt(lua, 1);
  if (is_error) {
    // An error is a line: no end of one around it, and nothing behind a NUL.
    text = text.substr(0, text.find('\0'));
    if (text.starts_with('-')) text.remove_prefix(1);
    text = protocol::Trimmed(text, "\r\n");
  }
  lua_createtable(lua, 0, 1);
  lua_pushvalue(lua, lua_upvalueindex(1));
  if (is_error && text.find(' ') == std::string_view::npos) {
    lua_pushliteral(lua, "ERR ");
    lua_pushlstring(lua, text.data(), text.size());
    lua_concat(lua, 2);
  } else {
    lua_pushlstring(lua, text.data(), text.size());
  }
  lua_rawset(lua, -3);
  return 1;
}

int Sha1Hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) return Fail(lua, "ERR wrong number of arguments");
  const std::string_view text = lua_isstring(lua, 1) != 0 ? TextAt(lua, 1) : std::string_view();
  constexpr size_t kSlowSize = 4096;
  if (text.size() > kSlowSize) Interpreter::Of(lua).LookSoon();
  char digest[SHA1_DIGEST_STRING_LENGTH];
  SHA1Data(reinterpret_cast<const uint8_t*>(text.data()), text.size(), digest);
  lua_pushstring(lua, digest);
  return 1;
}

int Log(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count < 2) return Fail(lua, "ERR redis.log() requires two arguments or more.");
  if (lua_isnumber(lua, 1) == 0) return Fail(lua, "ERR First argument must be a number (log level).");
  const lua_Number level = lua_tonumber(lua, 1);
  if (!(level >= 0 && level <= kLogLevelMax)) return Fail(lua, "ERR Invalid debug level.");
  int words = 0;
  for (int i = 2; i <= count; ++i) {
    if (lua_isstring(lua, i) == 0) continue;
    if (words++ > 0) lua_pushliteral(lua, " ");
    lua_pushvalue(lua, i);
    if (words > 1) lua_concat(lua, 3);
  }
  if (words > 0) Interpreter::Of(lua).host().Log(static_cast<int>(level), TextAt(lua, -1));
  return 0;
}

int SetVersion(lua_State* lua) {
  if (lua_gettop(lua) != 1) return Fail(lua, "ERR redis.setresp() requires one argument.");
  const lua_Number version = lua_tonumber(lua, 1);
  if (version != 2 && version != 3) return Fail(lua, "ERR RESP version must be 2 or 3.");
  Interpreter::Of(lua).set_version(static_cast<int>(version));
  return 0;
}

int SetAudience(lua_State* lua) {
  if (lua_gettop(lua) != 1) return Fail(lua, "ERR redis.set_repl() requires one argument.");
  const lua_Number flags = lua_tonumber(lua, 1);
  if (!(flags >= 0 && flags <= (kToFile | kToReplicas)))
    return Fail(lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  const int to = static_cast<int>(flags);
  Interpreter::Of(lua).host().SetAudience((to & kToFile) != 0, (to & kToReplicas) != 0);
  return 0;
}

// This server always propagates the effects, command by command.
int ReplicateCommands(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

// Returns whether there is a debugger.
int Breakpoint(lua_State* lua) {
  Debugger* const debugger = Interpreter::Of(lua).debugger();
  if (debugger != nullptr) debugger->StopAtNextLine();
  lua_pushboolean(lua, debugger != nullptr ? 1 : 0);
  return 1;
}

int DebugPrint(lua_State* lua) {
  if (Debugger* const debugger = Interpreter::Of(lua).debugger()) debugger->Print(lua);
  return 0;
}

// ---- libraries of functions

// As in Redis, the case matters only in a script's shebang line.
std::optional<ScriptFlag> FunctionFlagNamed(std::string_view name) {
  for (const FlagName& known : kFlagNames)
    if (protocol::EqualsIgnoreCase(known.name, name)) return known.flag;
  return std::nullopt;
}

// The fields of register_function{...}. Returns what is wrong, or null.
const char* ReadNamedArguments(lua_State* lua, RegisteredFunction& function) {
  bool named = false;
  for (lua_pushnil(lua); lua_next(lua, 1) != 0;) {
    if (lua_isstring(lua, -2) == 0) return "ERR named argument key given to redis.register_function is not a string";
    // A number is none of the names; read as text in place it would confuse lua_next.
    const std::string_view key = lua_type(lua, -2) == LUA_TSTRING ? TextAt(lua, -2) : std::string_view();
    if (protocol::EqualsIgnoreCase(key, "function_name")) {
      if (lua_isstring(lua, -1) == 0)
        return "ERR function_name argument given to redis.register_function must be a string";
      function.name = TextAt(lua, -1);
      named = true;
    } else if (protocol::EqualsIgnoreCase(key, "description")) {
      if (lua_isstring(lua, -1) == 0)
        return "ERR description argument given to redis.register_function must be a string";
      function.description = TextAt(lua, -1);
      function.has_description = true;
    } else if (protocol::EqualsIgnoreCase(key, "callback")) {
      if (!lua_isfunction(lua, -1)) return "ERR callback argument given to redis.register_function must be a function";
      function.function = Interpreter::Of(lua).Keep(lua);
      continue;
    } else if (protocol::EqualsIgnoreCase(key, "flags")) {
      if (!lua_istable(lua, -1))
        return "ERR flags argument to redis.register_function must be a table representing function flags";
      for (int i = 1;; ++i) {
        lua_rawgeti(lua, -1, i);
        if (lua_isnil(lua, -1)) break;
        const auto flag = lua_type(lua, -1) == LUA_TSTRING ? FunctionFlagNamed(TextAt(lua, -1)) : std::nullopt;
        if (!flag) return "ERR unknown flag given";
        function.flags |= *flag;
        lua_pop(lua, 1);
      }
      lua_pop(lua, 1);
    } else {
      return "ERR unknown argument given to redis.register_function";
    }
    lua_pop(lua, 1);
  }
  if (!named) return "ERR redis.register_function must get a function name argument";
  if (!function.function) return "ERR redis.register_function must get a callback argument";
  return nullptr;
}

// Returns an error, or null. Adds the function in any case, so that the owner of the list releases it.
const char* Register(lua_State* lua, std::vector<RegisteredFunction>* functions) {
  if (functions == nullptr) return "ERR redis.register_function can only be called on FUNCTION LOAD command";
  const int count = lua_gettop(lua);
  if (count < 1 || count > 2) return "ERR wrong number of arguments to redis.register_function";
  if (count == 1 && !lua_istable(lua, 1))
    return "ERR calling redis.register_function with a single argument is only applicable to Lua table (representing "
           "named arguments).";
  RegisteredFunction& function = functions->emplace_back();
  if (count == 1) {
    if (const char* const error = ReadNamedArguments(lua, function)) return error;
  } else {
    if (lua_isstring(lua, 1) == 0) return "ERR first argument to redis.register_function must be a string";
    if (!lua_isfunction(lua, 2)) return "ERR second argument to redis.register_function must be a function";
    function.function = Interpreter::Of(lua).Keep(lua);
    function.name = TextAt(lua, 1);
  }
  return nullptr;
}

int RegisterFunction(lua_State* lua) {
  const char* const error = Register(lua, Interpreter::Of(lua).registering());
  return error != nullptr ? Fail(lua, error) : 0;
}

struct Number {
  const char* name;
  int value;
};
constexpr Number kLogLevels[] = {{"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3}};
constexpr Number kAudiences[] = {{"REPL_NONE", 0},
                                 {"REPL_AOF", kToFile},
                                 {"REPL_SLAVE", kToReplicas},
                                 {"REPL_REPLICA", kToReplicas},
                                 {"REPL_ALL", kToFile | kToReplicas}};

void SetNumbers(lua_State* lua, std::span<const Number> numbers) {
  for (const Number& number : numbers) {
    lua_pushinteger(lua, number.value);
    lua_setfield(lua, -2, number.name);
  }
}

void SetCommon(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"log", Log}};
  SetFunctions(lua, kFunctions);
  SetNumbers(lua, kLogLevels);
  const std::string_view version = Interpreter::Of(lua).host().RedisVersion();
  lua_pushlstring(lua, version.data(), version.size());
  lua_setfield(lua, -2, "REDIS_VERSION");
  lua_pushinteger(lua, *VersionNumber(version));
  lua_setfield(lua, -2, "REDIS_VERSION_NUM");
  lua_pushliteral(lua, "tessera");
  lua_setfield(lua, -2, "SERVER_NAME");
}

}  // namespace

void PushRedisLibrary(lua_State* lua, Purpose purpose) {
  constexpr luaL_Reg kFunctions[] = {{"call", Call},       {"pcall", CallCatching}, {"acl_check_cmd", MayRun},
                                     {"sha1hex", Sha1Hex}, {"setresp", SetVersion}, {"set_repl", SetAudience}};
  constexpr luaL_Reg kOfScripts[] = {
      {"replicate_commands", ReplicateCommands}, {"breakpoint", Breakpoint}, {"debug", DebugPrint}};
  lua_newtable(lua);
  SetCommon(lua);
  SetFunctions(lua, kFunctions);
  SetNumbers(lua, kAudiences);
  if (purpose == Purpose::kScripts) SetFunctions(lua, kOfScripts);
  lua_pushliteral(lua, "err");
  lua_pushcclosure(lua, MakeReply, 1);
  lua_setfield(lua, -2, "error_reply");
  lua_pushliteral(lua, "ok");
  lua_pushcclosure(lua, MakeReply, 1);
  lua_setfield(lua, -2, "status_reply");
}

void PushLoadingLibrary(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"register_function", RegisterFunction}};
  PushStrictTable(lua);
  SetCommon(lua);
  SetFunctions(lua, kFunctions);
}

}  // namespace tessera::scripting
