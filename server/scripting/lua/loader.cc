#include "server/scripting/lua/loader.h"

#include <cstddef>
#include <string>
#include <utility>

#include "server/scripting/lua/interpreter.h"
#include "server/scripting/lua/long_brackets.h"

namespace tessera::scripting {
namespace {

// Lua takes code for bytecode if it begins with an escape character, so this reader puts a space in front.
struct TextReader {
  std::string_view next, after_next;

  static const char* Read(lua_State* /*lua*/, void* self, size_t* size) {
    auto& reader = *static_cast<TextReader*>(self);
    const std::string_view piece = std::exchange(reader.next, std::exchange(reader.after_next, {}));
    *size = piece.size();
    return piece.data();
  }
};

int Parse(lua_State* lua, std::string_view code, const char* name) {
  TextReader reader{" ", code};
  return lua_load(lua, TextReader::Read, &reader, name);
}

}  // namespace

int LoadText(lua_State* lua, std::string_view code, const char* name) {
  const int status = Parse(lua, code, name);
  if (status != LUA_ERRSYNTAX ||
      std::string_view(lua_tostring(lua, -1)).find("nesting of [[...]] is deprecated") == std::string_view::npos)
    return status;
  lua_pop(lua, 1);
  if (const int second = Parse(lua, WithoutNestedBrackets(code), name); second != LUA_ERRSYNTAX) return second;
  const Interpreter::Unlimited unlimited(Interpreter::Of(lua));
  lua_pushstring(lua, WithOriginalBrackets(lua_tostring(lua, -1), code).c_str());
  lua_remove(lua, -2);
  return LUA_ERRSYNTAX;
}

}  // namespace tessera::scripting
