// The format, in the machine's byte order. A list is an int and that many elements. A string is a size_t and the bytes.
//
//   dump      = header[12] function
//   function  = string int int byte[4] list(instruction) list(constant) list(function)
//               list(int) list(string int int) list(string)
//   constant  = 0 | 1 byte | 3 double | 4 string
#include "server/scripting/lua/bytecode.h"

#include <cstddef>
#include <cstdint>
#include <cstring>

#include "server/scripting/lua/lua.h"

namespace tessera::scripting {
namespace {

constexpr size_t kHeaderSize = 12;
constexpr uint32_t kOperationMask = 0x3f, kSetGlobal = 7;

class Reader {
 public:
  explicit Reader(std::string_view bytes) : bytes_(bytes) {}

  // The parser limits the depth of nested functions to 200.
  bool FunctionAssignsGlobals() {
    SkipString();
    Skip(2 * sizeof(int) + 4);
    for (int count = Read<int>(); count > 0; --count)
      if ((Read<uint32_t>() & kOperationMask) == kSetGlobal) return true;
    for (int count = Read<int>(); count > 0; --count) SkipConstant();
    for (int count = Read<int>(); count > 0; --count)
      if (FunctionAssignsGlobals()) return true;
    Skip(static_cast<size_t>(Read<int>()) * sizeof(int));
    for (int count = Read<int>(); count > 0; --count) {
      SkipString();
      Skip(2 * sizeof(int));
    }
    for (int count = Read<int>(); count > 0; --count) SkipString();
    return false;
  }

 private:
  void Skip(size_t size) { bytes_ = bytes_.substr(size); }
  void SkipString() { Skip(Read<size_t>()); }

  void SkipConstant() {
    const int type = Read<uint8_t>();
    if (type == LUA_TBOOLEAN) Skip(1);
    if (type == LUA_TNUMBER) Skip(sizeof(lua_Number));
    if (type == LUA_TSTRING) SkipString();
  }

  template <typename Number>
  Number Read() {
    const char* const from = bytes_.data();
    Skip(sizeof(Number));
    Number number;
    std::memcpy(&number, from, sizeof number);
    return number;
  }

  std::string_view bytes_;
};

}  // namespace

bool BytecodeAssignsGlobals(std::string_view bytecode) {
  return Reader(bytecode.substr(kHeaderSize)).FunctionAssignsGlobals();
}

}  // namespace tessera::scripting
