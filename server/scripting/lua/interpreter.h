// A Lua 5.1 state that runs either scripts or functions. They have no files, no bytecode and no globals of their own
// (sandbox.h). Their memory (memory_budget.h) and their stack are limited, and a hook lets the server end them.
//
// Scripts and FunctionLibraries own one each. Loop thread. The interpreter reaches the server only through ScriptHost.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/reply_writer.h"
#include "server/scripting/function.h"
#include "server/scripting/lua/lua.h"
#include "server/scripting/memory_budget.h"
#include "server/scripting/script_host.h"

namespace tessera::scripting {

class Debugger;

// A suspended script shares ownership, so that its interpreter survives SCRIPT FLUSH.
class Interpreter : public std::enable_shared_from_this<Interpreter> {
 public:
  Interpreter(Purpose purpose, ScriptHost& host);
  ~Interpreter();
  Interpreter(const Interpreter&) = delete;

  // Returns no function and sets `error` if the code does not compile.
  Function Compile(std::string_view code, std::string* error);
  void Release(int reference);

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
  Outcome Run(const Call& call, protocol::ReplyWriter& reply);
  // Only within ScriptHost::Call of a script with `may_suspend`. During `wait`, other scripts can run.
  void WhileSuspended(const std::function<void()>& wait);

  // Runs a library's chunk and returns its error, or an empty string. Even after an error, `functions` contains the
  // functions that it registered, and the caller must release them.
  std::string LoadLibrary(int reference, std::vector<RegisteredFunction>* functions);

  // Calls ScriptHost::Interrupt before the next instruction. A slow command counts as only one instruction.
  void LookSoon();

  size_t memory() const { return budget_.used(); }

  // ---- for the libraries that scripts see

  static Interpreter& Of(lua_State* lua) {
    void* self = nullptr;
    lua_getallocf(lua, &self);
    return *static_cast<Interpreter*>(self);
  }

  // Suspends the memory limit, for code that a Lua error must not unwind.
  class Unlimited {
   public:
    explicit Unlimited(Interpreter& interpreter)
        : interpreter_(interpreter), before_(std::exchange(interpreter.limited_, false)) {}
    ~Unlimited() { interpreter_.limited_ = before_; }
    Unlimited(const Unlimited&) = delete;

   private:
    Interpreter& interpreter_;
    const bool before_;
  };

  // Pops a function and keeps it until it is released.
  Function Keep(lua_State* lua);

  // Does what the hook does between instructions, for C functions that take long. Raises an error if the script must
  // end or has exceeded its memory limit.
  void Look(lua_State* lua);
  // Raises an error unless `bytes` more fit within the memory limit. Collects garbage first if that could help.
  void Reserve(lua_State* lua, size_t bytes);
  // Raises Lua's own memory error, which calls no error handler.
  [[noreturn]] void FailForMemory(lua_State* lua);
  // C functions check this if they recurse or call Lua code. Lua's own limit of 200 nested C calls is too much for a
  // small stack.
  bool IsStackFull() const { return reinterpret_cast<uintptr_t>(__builtin_frame_address(0)) < stack_end_; }
  void CheckStack(lua_State* lua) const;
  // A full collection, during which the server stays responsive.
  void CollectGarbage();
  // The script may have stopped or tuned the collector. Its settings are restored when the script ends.
  void OnCollectorChanged() { collector_changed_ = true; }
  // Must be called whenever another coroutine takes over: Lua has a separate hook for each.
  void SwitchTo(lua_State* thread);
  // The memory of ScratchBuffer. It belongs to the interpreter, so that an error cannot leak it.
  std::span<char> scratch() const { return scratch_; }
  void ResizeScratch(lua_State* lua, size_t size);
  void ReleaseLargeScratch();

  const MemoryBudget& budget() const { return budget_; }
  ScriptHost& host() { return host_; }
  int version() const { return version_; }
  void set_version(int version) { version_ = version; }
  bool ended() const { return !ended_by_.empty(); }  // by ScriptHost::Interrupt; scripts must not catch that
  std::vector<std::string_view>& argv() { return argv_; }
  // The debugger receives the hook's events instead of the host. Null: there is none.
  void set_debugger(Debugger* debugger);
  Debugger* debugger() { return debugger_; }
  std::vector<RegisteredFunction>* registering() { return registering_; }  // null unless a library is being loaded

 private:
  static void* Allocate(void* self, void* block, size_t old_size, size_t new_size);
  void OpenState();
  static void Hook(lua_State* lua, lua_Debug* where);
  void SetHook(int instructions);
  void PollHost();
  void StopIfKilled(lua_State* lua);
  static int DescribeError(lua_State* lua);
  Outcome RunCall(const Call& call, protocol::ReplyWriter& reply);
  Outcome RunOnOwnThread(const Call& call, protocol::ReplyWriter& reply);
  // The first returns a reference to the value, and the second releases it.
  int SaveGlobal(const char* name);
  void RestoreGlobal(const char* name, int reference);
  // As lua_pcall. An uncaught error becomes a table {err, source, line}.
  bool CallProtected(int arguments, int results);
  std::string ErrorOnTop();
  // The error on top of the stack as a reply.
  void ReplyWithError(std::string_view name, protocol::ReplyWriter& reply);
  // By copies of those that this table holds.
  void ReplaceGlobals(int by);
  void SetKeysAndArguments(std::span<const std::string_view> keys, std::span<const std::string_view> args);
  void PushList(std::span<const std::string_view> values);

  const Purpose purpose_;
  ScriptHost& host_;
  lua_State* main_ = nullptr;
  lua_State* lua_ = nullptr;     // main_, or the thread of a script that may suspend
  lua_State* thread_ = nullptr;  // the running coroutine, or lua_

  size_t& heap_bytes_;  // the host's
  MemoryBudget budget_;
  bool limited_ = false;
  size_t allocated_since_look_ = 0;
  bool collected_ = false, collector_changed_ = false;  // during this call
  std::span<char> scratch_;

  const size_t stack_bytes_;
  uintptr_t stack_end_ = 0;

  int globals_ = 0;                                // what code sees
  int running_globals_ = 0, loading_globals_ = 0;  // kFunctions: what it sees when, for a library sees less
  int describe_error_ = 0;
  size_t kept_functions_ = 0;
  int version_ = 2;
  std::string ended_by_;
  Debugger* debugger_ = nullptr;
  bool hurried_ = false;                // by LookSoon
  std::vector<std::string_view> argv_;  // of the command under way
  std::vector<RegisteredFunction>* registering_ = nullptr;
};

// Counts the steps of a long loop in a C function, and calls Interpreter::Look now and then.
class Pacer {
 public:
  explicit Pacer(lua_State* lua) : lua_(lua) {}

  void Step() {
    if (--steps_left_ > 0) [[likely]]
      return;
    steps_left_ = kStepsPerLook;
    Interpreter::Of(lua_).Look(lua_);
  }

 private:
  static constexpr int kStepsPerLook = 2000;
  lua_State* const lua_;
  int steps_left_ = kStepsPerLook;
};

}  // namespace tessera::scripting
