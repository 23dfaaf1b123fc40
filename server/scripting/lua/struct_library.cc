// Binary structures for scripts: struct.pack, unpack, size. The format, one letter an item:
//
//   > <     big or little endian from here on       x         a byte of padding
//   !n      align what follows to n bytes at most   b B       a byte, signed or not
//   h H     two bytes                               l L T     eight bytes
//   in In   n bytes (4)                             f d       a float, a double
//   s       text up to a zero byte                  cn        n bytes of text; c0: as many as the number before says,
//                                                             and when packing the whole text
#include <algorithm>
#include <bit>
#include <cctype>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/scratch_buffer.h"

namespace tessera::scripting {
namespace {

constexpr size_t kIntegerMax = 32;
constexpr size_t kNativeAlignment = 8;

class Format {
 public:
  enum class Unknown : uint8_t { kRefuse, kSkipLetters };
  Format(lua_State* lua, const char* text, Unknown unknown = Unknown::kRefuse)
      : lua_(lua), pacer_(lua), at_(text), unknown_(unknown) {}

  struct Item {
    char kind = 0;  // 'i', 'I' (integers), 'f', 'd', 's', 'c', 'x'
    size_t size = 0;
    size_t padding = 0;  // before it
  };
  // The next item, which will stand at `position` or a little later; false at the end.
  bool Next(size_t position, Item* item) {
    while (*at_ != '\0') {
      pacer_.Step();
      const char letter = *at_++;
      switch (letter) {
        case ' ':
          continue;
        case '>':
          big_endian_ = true;
          continue;
        case '<':
          big_endian_ = false;
          continue;
        case '!': {
          const size_t alignment = Number(kNativeAlignment);
          if (!std::has_single_bit(alignment))
            luaL_error(lua_, "alignment %d is not a power of 2", static_cast<int>(alignment));
          alignment_ = alignment;
          continue;
        }
        default:
          *item = Read(letter);
          if (const size_t to = std::min(item->size, alignment_); to > 1 && letter != 'c' && letter != 's')
            item->padding = (to - (position & (to - 1))) & (to - 1);
          return true;
      }
    }
    return false;
  }
  bool big_endian() const { return big_endian_; }

 private:
  Item Read(char letter) {
    switch (letter) {
      case 'b':
      case 'B':
        return {letter == 'b' ? 'i' : 'I', 1};
      case 'h':
      case 'H':
        return {letter == 'h' ? 'i' : 'I', 2};
      case 'l':
      case 'L':
      case 'T':
        return {letter == 'l' ? 'i' : 'I', 8};
      case 'i':
      case 'I': {
        const size_t size = Number(sizeof(int));
        if (size > kIntegerMax)
          luaL_error(lua_, "integral size %d is larger than limit of %d", static_cast<int>(size),
                     static_cast<int>(kIntegerMax));
        return {letter, size};
      }
      case 'f':
        return {'f', sizeof(float)};
      case 'd':
        return {'d', sizeof(double)};
      case 'x':
        return {'x', 1};
      case 'c':
        return {'c', Number(1)};
      case 's':
        return {'s', 0};
      default:
        if (unknown_ == Unknown::kRefuse || std::isalnum(static_cast<unsigned char>(letter)) == 0)
          luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", letter));
        return {};
    }
  }
  size_t Number(size_t otherwise) {
    if (std::isdigit(static_cast<unsigned char>(*at_)) == 0) return otherwise;
    constexpr size_t kMax = 0x7fffffff;
    size_t value = 0;
    while (std::isdigit(static_cast<unsigned char>(*at_)) != 0) {
      value = value * 10 + static_cast<size_t>(*at_++ - '0');
      if (value > kMax) luaL_error(lua_, "integral size overflow");
    }
    return value;
  }

  lua_State* lua_;
  Pacer pacer_;
  const char* at_;
  const Unknown unknown_;
  bool big_endian_ = false;
  size_t alignment_ = 1;
};

// A number out of range converts as it does on the processors of most servers.
uint64_t BitsOf(lua_Number number) {
  constexpr lua_Number kTwoTo63 = 9223372036854775808.0;
  constexpr uint64_t kTopBit = uint64_t{1} << 63;
  if (number >= 0) return number < 2 * kTwoTo63 ? static_cast<uint64_t>(number) : 0;
  return number >= -kTwoTo63 ? static_cast<uint64_t>(static_cast<int64_t>(number)) : kTopBit;
}

// Beyond its eight bytes a number has zeros, whatever its sign.
void AppendInteger(ScratchBuffer& out, uint64_t value, size_t size, bool big_endian) {
  char bytes[kIntegerMax];
  for (size_t i = 0; i < size; ++i) {
    const char byte = i < 8 ? static_cast<char>(value >> (8 * i)) : '\0';
    bytes[big_endian ? size - 1 - i : i] = byte;
  }
  out.Append({bytes, size});
}

template <typename Float>
void AppendFloat(ScratchBuffer& out, Float value, bool big_endian) {
  char bytes[sizeof value];
  std::memcpy(bytes, &value, sizeof value);
  if (big_endian) std::reverse(bytes, bytes + sizeof value);
  out.Append({bytes, sizeof value});
}

int PackStruct(lua_State* lua) {
  Format format(lua, luaL_checkstring(lua, 1));
  ScratchBuffer out(lua);
  int argument = 2;
  size_t total = 0;
  lua_pushnil(lua);  // Redis reports the first missing argument as nil
  for (Format::Item item; format.Next(total, &item);) {
    total += item.padding;
    for (; item.padding > 0; --item.padding) out.Append('\0');
    switch (item.kind) {
      case 'x':
        out.Append('\0');
        break;
      case 'i':
      case 'I': {
        AppendInteger(out, BitsOf(luaL_checknumber(lua, argument++)), item.size, format.big_endian());
        break;
      }
      case 'f':
        AppendFloat(out, static_cast<float>(luaL_checknumber(lua, argument++)), format.big_endian());
        break;
      case 'd':
        AppendFloat(out, static_cast<double>(luaL_checknumber(lua, argument++)), format.big_endian());
        break;
      default: {
        size_t length = 0;
        const char* const text = luaL_checklstring(lua, argument++, &length);
        if (item.size == 0) item.size = length;
        luaL_argcheck(lua, length >= item.size, argument, "string too short");
        out.Append({text, item.size});
        if (item.kind == 's') {
          out.Append('\0');
          ++item.size;
        }
      }
    }
    total += item.size;
  }
  out.Push();
  return 1;
}

lua_Number IntegerOf(const char* bytes, size_t size, bool big_endian, bool is_signed) {
  uint64_t value = 0;
  const size_t used = std::min<size_t>(size, 8);
  for (size_t i = 0; i < used; ++i)
    value |= uint64_t{static_cast<uint8_t>(bytes[big_endian ? size - 1 - i : i])} << (8 * i);
  if (!is_signed || used == 0) return static_cast<lua_Number>(value);
  const size_t unused_bits = 64 - 8 * used;
  return static_cast<lua_Number>(static_cast<int64_t>(value << unused_bits) >> unused_bits);
}

template <typename Float>
lua_Number FloatOf(const char* from, bool big_endian) {
  char bytes[sizeof(Float)];
  std::memcpy(bytes, from, sizeof bytes);
  if (big_endian) std::reverse(bytes, bytes + sizeof bytes);
  Float value;
  std::memcpy(&value, bytes, sizeof value);
  return static_cast<lua_Number>(value);
}

int UnpackStruct(lua_State* lua) {
  const char* const text = luaL_checkstring(lua, 1);
  Format format(lua, text);
  size_t length = 0;
  const char* const data = luaL_checklstring(lua, 2, &length);
  const lua_Integer begin = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, begin != 0, 3, "offset must be 1 or greater");
  size_t at = static_cast<size_t>(begin) - 1;
  // Redis reports a wrong size of the first item before a wrong offset.
  if (Format::Item first; at > length && (*text == 'i' || *text == 'I')) format.Next(0, &first);
  luaL_argcheck(lua, at <= length || *text == '\0', 2, "data string too short");
  int results = 0;
  lua_settop(lua, 2);
  for (Format::Item item; format.Next(at, &item);) {
    at += item.padding;
    luaL_argcheck(lua, at <= length && item.size <= length - at, 2, "data string too short");
    luaL_checkstack(lua, 2, "too many results");
    switch (item.kind) {
      case 'x':
        break;
      case 'i':
      case 'I':
        lua_pushnumber(lua, IntegerOf(data + at, item.size, format.big_endian(), item.kind == 'i'));
        ++results;
        break;
      case 'f':
        lua_pushnumber(lua, FloatOf<float>(data + at, format.big_endian()));
        ++results;
        break;
      case 'd':
        lua_pushnumber(lua, FloatOf<double>(data + at, format.big_endian()));
        ++results;
        break;
      case 'c':
        if (item.size == 0) {
          if (results == 0 || lua_isnumber(lua, -1) == 0) luaL_error(lua, "format 'c0' needs a previous size");
          item.size = BitsOf(lua_tonumber(lua, -1));
          lua_pop(lua, 1);
          --results;
          luaL_argcheck(lua, item.size <= length - at, 2, "data string too short");
        }
        lua_pushlstring(lua, data + at, item.size);
        ++results;
        break;
      default: {
        const auto* const end = static_cast<const char*>(std::memchr(data + at, '\0', length - at));
        if (end == nullptr) luaL_error(lua, "unfinished string in data");
        const size_t size = static_cast<size_t>(end - (data + at));
        lua_pushlstring(lua, data + at, size);
        ++results;
        item.size = size + 1;
      }
    }
    at += item.size;
  }
  lua_pushinteger(lua, static_cast<lua_Integer>(at + 1));
  return results + 1;
}

int Size(lua_State* lua) {
  Format format(lua, luaL_checkstring(lua, 1), Format::Unknown::kSkipLetters);
  size_t total = 0;
  for (Format::Item item; format.Next(total, &item);) {
    if (item.kind == 's') luaL_argerror(lua, 1, "option 's' has no fixed size");
    if (item.kind == 'c' && item.size == 0) luaL_argerror(lua, 1, "option 'c0' has no fixed size");
    total += item.padding + item.size;
  }
  lua_pushinteger(lua, static_cast<lua_Integer>(total));
  return 1;
}

}  // namespace

int OpenStruct(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"pack", PackStruct}, {"unpack", UnpackStruct}, {"size", Size}};
  lua_newtable(lua);
  SetFunctions(lua, kFunctions);
  return 1;
}

}  // namespace tessera::scripting
