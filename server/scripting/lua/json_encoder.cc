// cjson.encode. A table whose keys are positive integers is an array. Any other table, also an empty one, is an object.
#include <charconv>
#include <climits>
#include <cmath>
#include <cstdint>
#include <string_view>

#include "server/scripting/lua/json.h"
#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/scratch_buffer.h"

namespace tessera::scripting {
namespace {

constexpr bool NeedsEscape(unsigned char c) { return c < ' ' || c == '"' || c == '\\' || c == '/' || c == 0x7f; }

class Encoder {
 public:
  Encoder(lua_State* lua, const JsonSettings& settings) : lua_(lua), settings_(settings), out_(lua), pacer_(lua) {}

  void Encode() {
    AppendValue(0);
    out_.Push();
  }

 private:
  void Refuse(int index, const char* reason) {
    luaL_error(lua_, "Cannot serialise %s: %s", luaL_typename(lua_, index), reason);
  }

  // Appends the value on top of the stack, which stays there.
  void AppendValue(int depth) {
    pacer_.Step();
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        return AppendString(CheckText(lua_, -1));
      case LUA_TNUMBER:
        return AppendNumber(lua_tonumber(lua_, -1));
      case LUA_TBOOLEAN:
        return out_.Append(lua_toboolean(lua_, -1) != 0 ? "true" : "false");
      case LUA_TTABLE:
        return AppendTable(depth + 1);
      case LUA_TNIL:
      case LUA_TLIGHTUSERDATA:  // cjson.null is the only one
        return out_.Append("null");
      default:
        Refuse(-1, "type not supported");
    }
  }

  void AppendString(std::string_view text) {
    out_.Append('"');
    size_t done = 0;
    for (size_t i = 0; i < text.size(); ++i) {
      if (!NeedsEscape(static_cast<unsigned char>(text[i]))) continue;
      out_.Append(text.substr(done, i - done));
      AppendEscape(text[i]);
      done = i + 1;
    }
    out_.Append(text.substr(done));
    out_.Append('"');
  }

  void AppendEscape(char c) {
    constexpr std::string_view kCharacters = "\"\\/\b\t\n\f\r", kLetters = "\"\\/btnfr", kDigits = "0123456789abcdef";
    out_.Append('\\');
    if (const size_t found = kCharacters.find(c); found != std::string_view::npos) return out_.Append(kLetters[found]);
    out_.Append("u00");
    out_.Append(kDigits[c >> 4]);
    out_.Append(kDigits[c & 0xf]);
  }

  void AppendNumber(double value) {
    if (!std::isfinite(value)) {
      if (settings_.encode_invalid_numbers == JsonSettings::kOff)
        luaL_error(lua_, "Cannot serialise number: must not be NaN or Inf");
      if (settings_.encode_invalid_numbers == JsonSettings::kNull) return out_.Append("null");
      if (std::isnan(value)) return out_.Append("nan");
    }
    char text[32];
    char* const end =
        std::to_chars(text, text + sizeof text, value, std::chars_format::general, settings_.number_precision).ptr;
    out_.Append({text, end});
  }

  void AppendTable(int depth) {
    if (depth > settings_.encode_max_depth || lua_checkstack(lua_, 3) == 0 || Interpreter::Of(lua_).IsStackFull())
      luaL_error(lua_, "Cannot serialise, excessive nesting (%d)", depth);
    const int length = ArrayLength();
    if (length <= 0) return AppendObject(depth);
    out_.Append('[');
    for (int i = 0; i < length; ++i) {
      if (i > 0) out_.Append(',');
      lua_rawgeti(lua_, -1, i + 1);
      AppendValue(depth);
      lua_pop(lua_, 1);
    }
    out_.Append(']');
  }

  // Returns the largest key of the table on top of the stack. The result is not positive if the table is an object.
  int ArrayLength() {
    int largest = 0;
    int64_t count = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1), ++count) {
      const double key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      // A key beyond the range of int also makes an object.
      if (key < 1 || key > INT_MAX || key != std::floor(key)) {
        lua_pop(lua_, 2);
        return 0;
      }
      if (key > largest) largest = static_cast<int>(key);
    }
    if (settings_.sparse_ratio == 0 || largest <= count * settings_.sparse_ratio || largest <= settings_.sparse_safe)
      return largest;
    if (settings_.sparse_convert == JsonSettings::kOff) Refuse(-1, "excessively sparse array");
    return 0;
  }

  void AppendObject(int depth) {
    out_.Append('{');
    bool is_first = true;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1), is_first = false) {
      if (!is_first) out_.Append(',');
      if (lua_type(lua_, -2) == LUA_TSTRING) {
        AppendString(CheckText(lua_, -2));
      } else if (lua_type(lua_, -2) == LUA_TNUMBER) {
        out_.Append('"');
        AppendNumber(lua_tonumber(lua_, -2));
        out_.Append('"');
      } else {
        Refuse(-2, "table key must be a number or string");
      }
      out_.Append(':');
      AppendValue(depth);
    }
    out_.Append('}');
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  ScratchBuffer out_;
  Pacer pacer_;
};

}  // namespace

void EncodeJson(lua_State* lua, const JsonSettings& settings) { Encoder(lua, settings).Encode(); }

}  // namespace tessera::scripting
