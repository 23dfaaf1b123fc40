// cjson, with the interface, the output and the error messages of Lua CJSON 2.1.0, which Redis includes. That library
// allocates outside the script's memory limit, and its sizes overflow.
#pragma once

#include <string_view>

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {

// Each member has a function in the library that sets it. As in Redis, a change outlives the script.
struct JsonSettings {
  enum Switch { kOff, kOn, kNull };

  int sparse_convert = kOff, sparse_ratio = 2, sparse_safe = 10;
  int encode_max_depth = 1000, decode_max_depth = 1000;
  int number_precision = 14;
  int keep_buffer = kOn;  // has no effect
  int encode_invalid_numbers = kOff, decode_invalid_numbers = kOn;
};

// Pushes the JSON text of the value on top of the stack.
void EncodeJson(lua_State* lua, const JsonSettings& settings);
// Pushes the value of `text`, which a NUL must follow.
void DecodeJson(lua_State* lua, const JsonSettings& settings, std::string_view text);

}  // namespace tessera::scripting
