// Compiled Lua code, as the server holds it. This header keeps Lua's own headers out of the other layers. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tessera::scripting {

class DebugConsole;
class Interpreter;

enum class Purpose : uint8_t { kScripts, kFunctions };

// A compiled chunk or a registered function. Its interpreter keeps it until it is released.
struct Function {
  Interpreter* interpreter = nullptr;  // null: there is no function
  int reference = 0;

  explicit operator bool() const { return interpreter != nullptr; }
  void Release();
};

// The arguments of one call of redis.register_function.
struct RegisteredFunction {
  std::string name, description;
  bool has_description = false;
  uint32_t flags = 0;  // ScriptFlag
  Function function;
};

// The settings of a SCRIPT DEBUG session.
struct Debugging {
  DebugConsole& console;
  std::string_view code;  // as the client sent it
  int64_t patience_ms;    // the debugger stops a script that has run this long without a stop; 0: never
  bool outlives_client;   // the script continues if its client disconnects
};

}  // namespace tessera::scripting
