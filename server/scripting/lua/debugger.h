// The debugger of one script: stops it at lines, and does what its client asks meanwhile (DebugConsole). What it
// answers is made for redis-cli --ldb, which acts on some of the words.
//
// Lua's hook reports each line to it. The interpreter sets the hook while there is a debugger.
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/scripting/debug_console.h"
#include "server/scripting/lua/interpreter.h"

namespace tessera::scripting {

class Debugger {
 public:
  Debugger(Interpreter& interpreter, const Debugging& debugging);
  ~Debugger();
  Debugger(const Debugger&) = delete;

  // A line is about to run, or many instructions have. A text ends the script, which cannot catch it.
  std::string_view OnHook(lua_State* lua, lua_Debug& where);
  // The script has called a command, whose reply is on top of the stack.
  void OnCommand(lua_State* lua, std::span<const std::string_view> argv);

  // redis.breakpoint, redis.debug
  void StopAtNextLine() { stop_wanted_ = true; }
  void Print(lua_State* lua);

 private:
  using Words = std::span<const std::string_view>;
  struct Command {
    std::string_view name;
    size_t words_min;
    void (Debugger::*run)(lua_State* lua, Words words);
  };
  static const Command kCommands[];

  std::string_view BecomeOrphan();
  // Does what the client asks for until the script is to go on.
  std::string_view Converse(lua_State* lua);

  void Help(lua_State* lua, Words words);
  void Step(lua_State* lua, Words words);
  void Continue(lua_State* lua, Words words);
  void List(lua_State* lua, Words words);
  void ListAll(lua_State* lua, Words words);
  void PrintVariables(lua_State* lua, Words words);
  void Break(lua_State* lua, Words words);
  void Trace(lua_State* lua, Words words);
  void Evaluate(lua_State* lua, Words words);
  void CallCommand(lua_State* lua, Words words);
  void Truncate(lua_State* lua, Words words);
  void Abort(lua_State* lua, Words words);

  void SetBreakpoint(std::string_view word);
  void Evaluate(lua_State* lua, std::string_view code, std::string_view label);
  void PrintNamed(lua_State* lua, std::string_view name);
  void PrintLine(int64_t line);
  void PrintLines(int64_t around, int64_t context);
  // Cut to what the client wants to see of a value.
  void PrintValue(std::string text);

  Interpreter& interpreter_;
  DebugConsole& console_;
  const int64_t patience_ms_;
  const bool outlives_client_;
  std::vector<std::string_view> lines_;
  std::set<int64_t> breakpoints_;
  int current_line_ = 0;
  bool stepping_ = true, stop_wanted_ = false;
  bool goes_on_ = false;  // set by a command of the client
  bool is_stopped_ = false;
  bool shows_commands_ = false;
  std::string_view ended_by_;
  int64_t running_since_us_ = 0;
  size_t value_max_ = 256;  // 0: no limit
  bool hinted_ = false;
};

}  // namespace tessera::scripting
