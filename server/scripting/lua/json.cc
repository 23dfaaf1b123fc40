#include "server/scripting/lua/json.h"

#include <climits>
#include <new>

#include "server/scripting/lua/libraries.h"

namespace tessera::scripting {
namespace {

// Every function of the library has the settings as its upvalue.
JsonSettings& Settings(lua_State* lua) { return *static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1))); }

int Encode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  EncodeJson(lua, Settings(lua));
  return 1;
}

int Decode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  DecodeJson(lua, Settings(lua), CheckText(lua, 1));
  return 1;
}

// ---- settings: an argument that is not nil changes one, and the function returns the current values

void PadArguments(lua_State* lua, int count) {
  luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
  lua_settop(lua, count);
}

void AccessInteger(lua_State* lua, int index, int& setting, int min, int max) {
  if (!lua_isnil(lua, index)) {
    const auto value = static_cast<int>(luaL_checkinteger(lua, index));
    if (value < min || value > max)
      luaL_argerror(lua, 1, lua_pushfstring(lua, "expected integer between %d and %d", min, max));
    setting = value;
  }
  lua_pushinteger(lua, setting);
}

void AccessSwitch(lua_State* lua, int index, int& setting, bool allows_null) {
  const char* const names[] = {"off", "on", allows_null ? "null" : nullptr, nullptr};
  if (lua_isboolean(lua, index)) {
    setting = lua_toboolean(lua, index);
  } else if (!lua_isnil(lua, index)) {
    setting = luaL_checkoption(lua, index, nullptr, names);
  }
  if (setting == JsonSettings::kNull) {
    lua_pushliteral(lua, "null");
  } else {
    lua_pushboolean(lua, setting);
  }
}

template <int JsonSettings::* kSetting, int kMax>
int IntegerSetting(lua_State* lua) {
  PadArguments(lua, 1);
  AccessInteger(lua, 1, Settings(lua).*kSetting, 1, kMax);
  return 1;
}

template <int JsonSettings::* kSetting, bool kAllowsNull>
int SwitchSetting(lua_State* lua) {
  PadArguments(lua, 1);
  AccessSwitch(lua, 1, Settings(lua).*kSetting, kAllowsNull);
  return 1;
}

int SparseArraySettings(lua_State* lua) {
  JsonSettings& settings = Settings(lua);
  PadArguments(lua, 3);
  AccessSwitch(lua, 1, settings.sparse_convert, false);
  AccessInteger(lua, 2, settings.sparse_ratio, 0, INT_MAX);
  AccessInteger(lua, 3, settings.sparse_safe, 0, INT_MAX);
  return 3;
}

}  // namespace

int OpenJson(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"encode", Encode},
      {"decode", Decode},
      {"encode_sparse_array", SparseArraySettings},
      {"encode_max_depth", IntegerSetting<&JsonSettings::encode_max_depth, INT_MAX>},
      {"decode_max_depth", IntegerSetting<&JsonSettings::decode_max_depth, INT_MAX>},
      {"encode_number_precision", IntegerSetting<&JsonSettings::number_precision, 14>},
      {"encode_keep_buffer", SwitchSetting<&JsonSettings::keep_buffer, false>},
      {"encode_invalid_numbers", SwitchSetting<&JsonSettings::encode_invalid_numbers, true>},
      {"decode_invalid_numbers", SwitchSetting<&JsonSettings::decode_invalid_numbers, false>},
      {"new", OpenJson},
  };
  lua_newtable(lua);
  new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings;
  for (const luaL_Reg& function : kFunctions) {
    lua_pushvalue(lua, -1);
    lua_pushcclosure(lua, function.func, 1);
    lua_setfield(lua, -3, function.name);
  }
  lua_pop(lua, 1);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_pushliteral(lua, "cjson");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "2.1.0");
  lua_setfield(lua, -2, "_VERSION");
  return 1;
}

}  // namespace tessera::scripting
