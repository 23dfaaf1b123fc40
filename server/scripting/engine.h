// An interpreter for scripts or functions, as the rest of the server sees it. There are two: Lua 5.1 and LuaJIT.
// Engines (engines.h) chooses between them. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/reply_writer.h"
#include "server/scripting/script_host.h"

namespace tessera::scripting {

class DebugConsole;
class Engine;

enum class Purpose : uint8_t { kScripts, kFunctions };

// A compiled chunk or a registered function. Its engine keeps it until it is released.
struct Function {
  Engine* engine = nullptr;  // null: there is no function
  int reference = 0;

  explicit operator bool() const { return engine != nullptr; }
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

class Engine : public std::enable_shared_from_this<Engine> {
 public:
  virtual ~Engine() = default;

  // Returns no function and sets `error` if the code does not compile.
  virtual Function Compile(std::string_view code, std::string* error) = 0;
  virtual void Release(int reference) = 0;

  struct Call {
    int reference;
    std::string_view name;  // for error messages: the script's digest or the function's name
    std::span<const std::string_view> keys, args;
    const Debugging* debugging;  // usually null
    bool may_suspend = false;
  };
  enum class Outcome : uint8_t {
    kDone,
    kError,
    kCountedError,  // a command's error, which the statistics already contain
  };
  // Replies with the function's result or error.
  virtual Outcome Run(const Call& call, protocol::ReplyWriter& reply) = 0;
  // Only within ScriptHost::Call of a script with `may_suspend`. During `wait`, the engine is free for other scripts.
  virtual void WhileSuspended(const std::function<void()>& wait) = 0;

  // Runs a library's chunk and returns its error, or an empty string. Even after an error, `functions` contains the
  // functions that it registered, and the caller must release them.
  virtual std::string LoadLibrary(int reference, std::vector<RegisteredFunction>* functions) = 0;

  // Calls ScriptHost::Interrupt before the next instruction. A slow command counts as only one instruction.
  virtual void LookSoon() = 0;

  virtual size_t memory() const = 0;
};

inline void Function::Release() {
  if (engine != nullptr) engine->Release(reference);
  *this = {};
}

// Both return null if the interpreter cannot allocate its state.
namespace lua51 {
std::unique_ptr<Engine> NewEngine(Purpose purpose, ScriptHost& host);
}
namespace luajit {
std::unique_ptr<Engine> NewEngine(Purpose purpose, ScriptHost& host);
}

}  // namespace tessera::scripting
