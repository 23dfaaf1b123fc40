#include "server/scripting/lua/debug_text.h"

#include <fmt/format.h>

#include <cstdint>
#include <string_view>

#include "protocol/split_args.h"
#include "server/scripting/lua/libraries.h"

namespace tessera::scripting {
namespace {

// A table may contain itself.
constexpr int kDepthMax = 10;
// A table may contain another many times, so its text can be far larger than its memory.
constexpr size_t kTextMax = size_t{16} << 20;
constexpr int kStackPerLevel = 4;
constexpr std::string_view kTooDeep = "<max recursion level reached! Nested table?>";

int Absolute(lua_State* lua, int index) { return index < 0 ? lua_gettop(lua) + index + 1 : index; }

// Whether the keys are 1, 2, 3 ... and nothing else.
bool IsList(lua_State* lua, int table) {
  size_t count = 0;
  for (lua_pushnil(lua); lua_next(lua, table) != 0; lua_pop(lua, 1)) ++count;
  for (size_t i = 1; i <= count; ++i) {
    lua_rawgeti(lua, table, static_cast<int>(i));
    const bool there = !lua_isnil(lua, -1);
    lua_pop(lua, 1);
    if (!there) return false;
  }
  return true;
}

std::string NestedText(lua_State* lua, int index, int depth) {
  switch (const int type = lua_type(lua, index)) {
    case LUA_TNIL:
      return "nil";
    case LUA_TBOOLEAN:
      return lua_toboolean(lua, index) != 0 ? "true" : "false";
    case LUA_TNUMBER:
      return fmt::format("{:.14g}", lua_tonumber(lua, index));
    case LUA_TSTRING:
      return protocol::Quoted(TextAt(lua, index));
    case LUA_TTABLE: {
      if (depth == kDepthMax || lua_checkstack(lua, kStackPerLevel) == 0) return std::string(kTooDeep);
      const int table = Absolute(lua, index);
      const bool is_list = IsList(lua, table);
      std::string text = "{";
      for (lua_pushnil(lua); lua_next(lua, table) != 0; lua_pop(lua, 1)) {
        if (text.size() > kTextMax) {
          lua_pop(lua, 2);
          return text + " ...}";
        }
        if (text.size() > 1) text += "; ";
        if (!is_list) text += "[" + NestedText(lua, -2, depth + 1) + "]=";
        text += NestedText(lua, -1, depth + 1);
      }
      return text + "}";
    }
    default:
      return fmt::format("\"{}@{}\"", lua_typename(lua, type), lua_topointer(lua, index));
  }
}

// Leaves the field on the stack, and returns whether it exists.
bool PushField(lua_State* lua, int table, const char* name) {
  lua_pushstring(lua, name);
  lua_rawget(lua, table);
  return !lua_isnil(lua, -1);
}

std::string ReplyText(lua_State* lua, int index, int version, int depth);

// Of a set's members, or a map's pairs.
std::string MembersText(lua_State* lua, int index, int version, int depth, bool with_values) {
  const int table = Absolute(lua, index);
  std::string text;
  for (lua_pushnil(lua); lua_next(lua, table) != 0; lua_pop(lua, 1)) {
    if (!text.empty()) text += ",";
    text += ReplyText(lua, -2, version, depth);
    if (with_values) text += " => " + ReplyText(lua, -1, version, depth);
  }
  return text;
}

std::string TableReplyText(lua_State* lua, int table, int version, int depth) {
  if (PushField(lua, table, "ok")) return protocol::Quoted("+" + std::string(TextAt(lua, -1)));
  if (PushField(lua, table, "err")) return protocol::Quoted("-" + std::string(TextAt(lua, -1)));
  if (PushField(lua, table, "double")) return "(double) " + fmt::format("{}", lua_tonumber(lua, -1));
  if (PushField(lua, table, "big_number")) return "(big number) " + std::string(TextAt(lua, -1));
  if (PushField(lua, table, "map")) return "{" + MembersText(lua, -1, version, depth, true) + "}";
  if (PushField(lua, table, "set")) return "~(" + MembersText(lua, -1, version, depth, false) + ")";
  if (PushField(lua, table, "verbatim_string")) {
    PushField(lua, lua_gettop(lua), "string");
    return protocol::Quoted(TextAt(lua, -1));
  }
  std::string text = "[";
  for (int i = 1, count = static_cast<int>(lua_objlen(lua, table)); i <= count; ++i) {
    lua_rawgeti(lua, table, i);
    if (i > 1) text += ",";
    text += ReplyText(lua, -1, version, depth);
    lua_pop(lua, 1);
  }
  return text + "]";
}

std::string ReplyText(lua_State* lua, int index, int version, int depth) {
  constexpr int kFields = 9;
  switch (lua_type(lua, index)) {
    case LUA_TNUMBER:
      return fmt::format("{}", static_cast<int64_t>(lua_tonumber(lua, index)));
    case LUA_TBOOLEAN:
      if (version == 2) return "NULL";
      return lua_toboolean(lua, index) != 0 ? "#true" : "#false";
    case LUA_TSTRING:
      return protocol::Quoted(TextAt(lua, index));
    case LUA_TTABLE: {
      if (depth == kDepthMax || lua_checkstack(lua, kFields + kStackPerLevel) == 0) return std::string(kTooDeep);
      const int top = lua_gettop(lua);
      std::string text = TableReplyText(lua, Absolute(lua, index), version, depth + 1);
      lua_settop(lua, top);
      return text;
    }
    default:
      return "(null)";
  }
}

}  // namespace

std::string ValueText(lua_State* lua, int index) { return NestedText(lua, index, 0); }
std::string ReplyText(lua_State* lua, int index, int version) { return ReplyText(lua, index, version, 0); }

}  // namespace tessera::scripting
