// Code as LuaJIT writes it down, which is what string.dump gives. Numbers are ULEB128:
//
//   dump      = 1B 'L' 'J' version flags length name function... 00
//   function  = length byte[4] objects numbers instructions debug [first_line lines] instruction... rest
//
// [...] where `debug` is not 0. An instruction has four bytes; the first is the opcode.
#include "server/scripting/luajit/global_assignments.h"

#include <luajit-2.1/lua.hpp>
#include <string>
#include <string_view>

namespace tessera::scripting::luajit {
namespace {

constexpr size_t kInstruction = 4;

int Append(lua_State*, const void* bytes, size_t size, void* dump) {
  static_cast<std::string*>(dump)->append(static_cast<const char*>(bytes), size);
  return 0;
}

// Reads as zeros behind the end.
class Reader {
 public:
  explicit Reader(std::string_view bytes) : bytes_(bytes) {}

  std::string_view Take(size_t size) {
    const std::string_view taken = bytes_.substr(0, size);
    bytes_.remove_prefix(taken.size());
    return taken;
  }
  size_t Number() {
    size_t value = 0;
    for (int shift = 0; !bytes_.empty() && shift < 64; shift += 7) {
      const auto byte = static_cast<uint8_t>(Take(1)[0]);
      value |= static_cast<size_t>(byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    return value;
  }

 private:
  std::string_view bytes_;
};

// Calls `see` with the instructions of each function until it returns true; whether it did.
template <typename See>
bool AnyFunction(lua_State* lua, See see) {
  std::string dump;
  lua_dump(lua, Append, &dump);
  Reader reader(dump);
  reader.Take(5);
  reader.Take(reader.Number());
  while (const size_t size = reader.Number()) {
    Reader function(reader.Take(size));
    function.Take(4);
    function.Number();
    function.Number();
    const size_t instructions = function.Number();
    if (function.Number() != 0) {
      function.Number();
      function.Number();
    }
    if (see(function.Take(instructions * kInstruction))) return true;
  }
  return false;
}

}  // namespace

GlobalAssignments::GlobalAssignments(lua_State* lua) {
  luaL_loadstring(lua, "x = 1");  // a constant is loaded, assigned, and the chunk returns
  AnyFunction(lua, [this](std::string_view instructions) {
    operation_ = static_cast<uint8_t>(instructions[kInstruction]);
    return true;
  });
  lua_pop(lua, 1);
}

bool GlobalAssignments::AreIn(lua_State* lua) const {
  return AnyFunction(lua, [this](std::string_view instructions) {
    for (size_t i = 0; i < instructions.size(); i += kInstruction)
      if (static_cast<uint8_t>(instructions[i]) == operation_) return true;
    return false;
  });
}

}  // namespace tessera::scripting::luajit
