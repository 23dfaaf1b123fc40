// The library `bit`, with the interface of LuaBitOp: operations on 32 bits, with signed results.
#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstdlib>
#include <functional>

#include "server/scripting/lua/libraries.h"

namespace tessera::scripting {
namespace {

// Adding 2^52 + 2^51 rounds the number and leaves it, modulo 2^32, in the low bits of the mantissa.
uint32_t CheckBits(lua_State* lua, int index) {
  return static_cast<uint32_t>(std::bit_cast<uint64_t>(luaL_checknumber(lua, index) + 0x1.8p52));
}

int Return(lua_State* lua, uint32_t bits) {
  lua_pushnumber(lua, static_cast<int32_t>(bits));
  return 1;
}

int ToBit(lua_State* lua) { return Return(lua, CheckBits(lua, 1)); }
int Not(lua_State* lua) { return Return(lua, ~CheckBits(lua, 1)); }
int SwapBytes(lua_State* lua) { return Return(lua, std::byteswap(CheckBits(lua, 1))); }

template <typename Operation>
int Combine(lua_State* lua) {
  uint32_t bits = CheckBits(lua, 1);
  for (int i = lua_gettop(lua); i > 1; --i) bits = Operation()(bits, CheckBits(lua, i));
  return Return(lua, bits);
}

template <uint32_t (*kOperation)(uint32_t, int)>
int Shift(lua_State* lua) {
  const uint32_t bits = CheckBits(lua, 1);
  return Return(lua, kOperation(bits, static_cast<int>(CheckBits(lua, 2) % 32)));
}
uint32_t Left(uint32_t bits, int count) { return bits << count; }
uint32_t Right(uint32_t bits, int count) { return bits >> count; }
uint32_t RightSigned(uint32_t bits, int count) { return static_cast<uint32_t>(static_cast<int32_t>(bits) >> count); }
uint32_t RotateLeft(uint32_t bits, int count) { return std::rotl(bits, count); }
uint32_t RotateRight(uint32_t bits, int count) { return std::rotr(bits, count); }

// A negative number of digits selects capital letters.
int ToHex(lua_State* lua) {
  constexpr int32_t kDigitsMax = 8;
  uint32_t bits = CheckBits(lua, 1);
  const int32_t wanted = lua_isnone(lua, 2) ? kDigitsMax : static_cast<int32_t>(CheckBits(lua, 2));
  const char* const digits = wanted < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
  const int count = std::abs(std::clamp(wanted, -kDigitsMax, kDigitsMax));
  char text[kDigitsMax] = {};
  for (int i = count - 1; i >= 0; --i, bits >>= 4) text[i] = digits[bits & 0xf];
  lua_pushlstring(lua, text, static_cast<size_t>(count));
  return 1;
}

}  // namespace

void OpenBit(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"tobit", ToBit},
      {"bnot", Not},
      {"band", Combine<std::bit_and<>>},
      {"bor", Combine<std::bit_or<>>},
      {"bxor", Combine<std::bit_xor<>>},
      {"lshift", Shift<Left>},
      {"rshift", Shift<Right>},
      {"arshift", Shift<RightSigned>},
      {"rol", Shift<RotateLeft>},
      {"ror", Shift<RotateRight>},
      {"bswap", SwapBytes},
      {"tohex", ToHex},
  };
  lua_createtable(lua, 0, std::size(kFunctions));
  SetFunctions(lua, kFunctions);
}

}  // namespace tessera::scripting
