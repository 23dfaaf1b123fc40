// MessagePack (github.com/msgpack/msgpack, spec.md) for scripts: cmsgpack.pack, unpack, unpack_one, unpack_limit.
//
// Numbers take the smallest form that keeps their value. A table is an array if its keys are 1 to n, else a map; what
// is nested more than sixteen deep becomes nil, and so does what the format has no type for.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <limits>
#include <string_view>

#include "server/scripting/lua/interpreter.h"
#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/scratch_buffer.h"

namespace tessera::scripting {
namespace {

constexpr int kNestingMax = 16;
constexpr const char kMissingBytes[] = "Missing bytes in input.";
constexpr const char kBadFormat[] = "Bad data format in input.";

// ---- packing

void AppendBigEndian(uint64_t value, int bytes, ScratchBuffer& out) {
  for (int shift = 8 * (bytes - 1); shift >= 0; shift -= 8) out.Append(static_cast<char>(value >> shift));
}

void Append(uint8_t type, uint64_t value, int bytes, ScratchBuffer& out) {
  out.Append(static_cast<char>(type));
  AppendBigEndian(value, bytes, out);
}

void AppendInteger(int64_t value, ScratchBuffer& out) {
  const auto bits = static_cast<uint64_t>(value);
  if (value >= -32 && value <= 127) {
    out.Append(static_cast<char>(value));
  } else if (value >= 0) {
    if (value <= 0xff) return Append(0xcc, bits, 1, out);
    if (value <= 0xffff) return Append(0xcd, bits, 2, out);
    if (value <= 0xffffffff) return Append(0xce, bits, 4, out);
    Append(0xcf, bits, 8, out);
  } else {
    if (value >= std::numeric_limits<int8_t>::min()) return Append(0xd0, bits, 1, out);
    if (value >= std::numeric_limits<int16_t>::min()) return Append(0xd1, bits, 2, out);
    if (value >= std::numeric_limits<int32_t>::min()) return Append(0xd2, bits, 4, out);
    Append(0xd3, bits, 8, out);
  }
}

void AppendNumber(double value, ScratchBuffer& out) {
  constexpr double kTwoTo63 = 9223372036854775808.0;
  if (value == std::floor(value) && value >= -kTwoTo63 && value < kTwoTo63)
    return AppendInteger(static_cast<int64_t>(value), out);
  const auto single = static_cast<float>(value);
  if (static_cast<double>(single) == value) {
    uint32_t bits;
    std::memcpy(&bits, &single, sizeof bits);
    return Append(0xca, bits, 4, out);
  }
  uint64_t bits;
  std::memcpy(&bits, &value, sizeof bits);
  Append(0xcb, bits, 8, out);
}

// The header of what has a length: up to `small_max` in the type's own byte; `type_8` 0 = there is no such form.
void AppendLength(size_t length, uint8_t small, size_t small_max, uint8_t type_8, uint8_t type_16, ScratchBuffer& out) {
  if (length <= small_max) {
    out.Append(static_cast<char>(small | length));
  } else if (type_8 != 0 && length <= 0xff) {
    Append(type_8, length, 1, out);
  } else if (length <= 0xffff) {
    Append(type_16, length, 2, out);
  } else {
    Append(static_cast<uint8_t>(type_16 + 1), length, 4, out);
  }
}

// The number of elements if the keys of the table on top are 1 to n, else -1.
int64_t ListLength(lua_State* lua) {
  int64_t count = 0;
  double largest = 0;
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    const double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
    if (key < 1 || key != std::floor(key)) {
      lua_pop(lua, 2);
      return -1;
    }
    ++count;
    largest = std::max(largest, key);
  }
  return largest == static_cast<double>(count) ? count : -1;
}

// The value on top, which stays there.
void AppendValue(lua_State* lua, int nesting, Pacer& pacer, ScratchBuffer& out) {
  pacer.Step();
  switch (lua_type(lua, -1)) {
    case LUA_TSTRING: {
      const std::string_view text = TextAt(lua, -1);
      AppendLength(text.size(), 0xa0, 31, 0xd9, 0xda, out);
      out.Append(text);
      return;
    }
    case LUA_TNUMBER:
      return AppendNumber(lua_tonumber(lua, -1), out);
    case LUA_TBOOLEAN:
      out.Append(static_cast<char>(lua_toboolean(lua, -1) != 0 ? 0xc3 : 0xc2));
      return;
    case LUA_TTABLE:
      if (nesting < kNestingMax) break;
      [[fallthrough]];
    default:
      out.Append(static_cast<char>(0xc0));
      return;
  }
  luaL_checkstack(lua, 4, "in function pack");
  if (const int64_t length = ListLength(lua); length >= 0) {
    AppendLength(static_cast<size_t>(length), 0x90, 15, 0, 0xdc, out);
    for (int64_t i = 1; i <= length; ++i) {
      lua_rawgeti(lua, -1, static_cast<int>(i));
      AppendValue(lua, nesting + 1, pacer, out);
      lua_pop(lua, 1);
    }
    return;
  }
  size_t count = 0;
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) ++count;
  AppendLength(count, 0x80, 15, 0, 0xde, out);
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    lua_pushvalue(lua, -2);
    AppendValue(lua, nesting + 1, pacer, out);
    lua_pop(lua, 1);
    AppendValue(lua, nesting + 1, pacer, out);
  }
}

int Pack(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count == 0) return luaL_argerror(lua, 0, "MessagePack pack needs input.");
  ScratchBuffer out(lua);
  Pacer pacer(lua);
  for (int i = 1; i <= count; ++i) {
    lua_pushvalue(lua, i);
    AppendValue(lua, 0, pacer, out);
    lua_pop(lua, 1);
  }
  out.Push();
  return 1;
}

// ---- unpacking

struct Input {
  std::string_view bytes;
  size_t at = 0;
  Pacer pacer;
  const char* error = nullptr;

  bool Has(size_t n) {
    if (bytes.size() - at >= n) return true;
    error = kMissingBytes;
    return false;
  }
  uint64_t Take(int n) {
    uint64_t value = 0;
    if (!Has(static_cast<size_t>(n))) return 0;
    for (int i = 0; i < n; ++i) value = value << 8 | static_cast<uint8_t>(bytes[at++]);
    return value;
  }
};

void PushValue(lua_State* lua, Input& input);

void PushText(lua_State* lua, Input& input, size_t length) {
  if (input.error != nullptr || !input.Has(length)) return lua_pushnil(lua);
  lua_pushlstring(lua, input.bytes.data() + input.at, length);
  input.at += length;
}

void PushTable(lua_State* lua, Input& input, size_t count, bool is_map) {
  Interpreter::Of(lua).CheckStack(lua);
  luaL_checkstack(lua, 3, "in function mp_decode_to_lua_array");  // Redis's text
  lua_newtable(lua);
  // Each element has a byte at least, so a false length ends soon.
  for (size_t i = 1; i <= count && input.error == nullptr; ++i) {
    PushValue(lua, input);
    if (is_map) {
      PushValue(lua, input);
      if (input.error == nullptr) {
        lua_rawset(lua, -3);
      } else {
        lua_pop(lua, 2);
      }
    } else {
      lua_rawseti(lua, -2, static_cast<int>(i));
    }
  }
}

template <typename Float, typename Bits>
double FloatOf(uint64_t value) {
  const Bits bits = static_cast<Bits>(value);
  Float result;
  std::memcpy(&result, &bits, sizeof result);
  return static_cast<double>(result);
}

template <typename Integer>
void PushInteger(lua_State* lua, uint64_t value) {
  lua_pushnumber(lua, static_cast<lua_Number>(static_cast<Integer>(value)));
}

// Pushes one value always: nil when the input is wrong.
void PushValue(lua_State* lua, Input& input) {
  input.pacer.Step();
  const uint64_t type = input.error == nullptr ? input.Take(1) : 0;
  if (input.error != nullptr) return lua_pushnil(lua);
  if (type <= 0x7f) return PushInteger<uint8_t>(lua, type);
  if (type <= 0x8f) return PushTable(lua, input, type & 0xf, true);
  if (type <= 0x9f) return PushTable(lua, input, type & 0xf, false);
  if (type <= 0xbf) return PushText(lua, input, type & 0x1f);
  if (type >= 0xe0) return PushInteger<int8_t>(lua, type);
  switch (type) {
    case 0xc0:
      return lua_pushnil(lua);
    case 0xc2:
    case 0xc3:
      return lua_pushboolean(lua, type == 0xc3);
    case 0xd9:  // text of 8, 16 and 32 bits of length; Redis refuses what is called binary
    case 0xda:
    case 0xdb:
      return PushText(lua, input, input.Take(1 << (type - 0xd9)));
    case 0xca:
      return lua_pushnumber(lua, FloatOf<float, uint32_t>(input.Take(4)));
    case 0xcb:
      return lua_pushnumber(lua, FloatOf<double, uint64_t>(input.Take(8)));
    case 0xcc:
    case 0xcd:
    case 0xce:
    case 0xcf:
      return PushInteger<uint64_t>(lua, input.Take(1 << (type - 0xcc)));
    case 0xd0:
      return PushInteger<int8_t>(lua, input.Take(1));
    case 0xd1:
      return PushInteger<int16_t>(lua, input.Take(2));
    case 0xd2:
      return PushInteger<int32_t>(lua, input.Take(4));
    case 0xd3:
      return PushInteger<int64_t>(lua, input.Take(8));
    case 0xdc:
    case 0xdd:
      return PushTable(lua, input, input.Take(type == 0xdc ? 2 : 4), false);
    case 0xde:
    case 0xdf:
      return PushTable(lua, input, input.Take(type == 0xde ? 2 : 4), true);
    default:
      input.error = kBadFormat;
      return lua_pushnil(lua);
  }
}

// `limit` 0 = all, from the beginning only. With a limit the place where to go on comes first, -1 at the end.
int UnpackFrom(lua_State* lua, int64_t limit, int64_t offset) {
  size_t length = 0;
  const char* const bytes = luaL_checklstring(lua, 1, &length);
  if (offset < 0 || limit < 0)
    return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", static_cast<int>(offset),
                      static_cast<int>(length));
  if (static_cast<uint64_t>(offset) > length)
    return luaL_error(lua, "Start offset %d greater than input length %d.", static_cast<int>(offset),
                      static_cast<int>(length));
  Input input{{bytes, length}, static_cast<size_t>(offset), Pacer(lua)};
  const bool all = limit == 0 && offset == 0;
  lua_settop(lua, 1);
  int count = 0;
  while (input.at < length && (all || count < limit)) {
    luaL_checkstack(lua, 1, "too many return values at once; use unpack_one or unpack_limit instead.");
    PushValue(lua, input);
    if (input.error != nullptr) return luaL_error(lua, "%s", input.error);
    ++count;
  }
  if (all) return count;
  lua_pushnumber(lua, input.at == length ? -1 : static_cast<lua_Number>(input.at));
  lua_insert(lua, 2);
  return count + 1;
}

int Unpack(lua_State* lua) { return UnpackFrom(lua, 0, 0); }
int UnpackOne(lua_State* lua) { return UnpackFrom(lua, 1, luaL_optint(lua, 2, 0)); }

int UnpackLimit(lua_State* lua) {
  const int limit = luaL_checkint(lua, 2);
  return UnpackFrom(lua, limit, luaL_optint(lua, 3, 0));
}

}  // namespace

int OpenMessagePack(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"pack", Pack}, {"unpack", Unpack}, {"unpack_one", UnpackOne}, {"unpack_limit", UnpackLimit}};
  lua_newtable(lua);
  SetFunctions(lua, kFunctions);
  lua_pushliteral(lua, "cmsgpack");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "lua-cmsgpack 0.4.0");  // the version whose interface this is
  lua_setfield(lua, -2, "_VERSION");
  return 1;
}

}  // namespace tessera::scripting
