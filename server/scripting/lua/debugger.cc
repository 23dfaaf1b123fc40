#include "server/scripting/lua/debugger.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "protocol/args.h"
#include "protocol/number.h"
#include "server/base/clock.h"
#include "server/scripting/lua/debug_text.h"
#include "server/scripting/lua/loader.h"
#include "server/scripting/lua/lua.h"

namespace tessera::scripting {
namespace {

constexpr std::string_view kSource = "@user_script";
constexpr int64_t kContext = 5;  // lines shown on either side
constexpr size_t kBreakpointsMax = 64;
constexpr size_t kValueMaxLeast = 60;

constexpr std::string_view kHelp[] = {
    "Redis Lua debugger help:",
    "[h]elp               This list.",
    "[s]tep               Run this line and stop at the next one.",
    "[n]ext               The same as step.",
    "[c]ontinue           Run until a breakpoint.",
    "[l]ist [line] [ctx]  Show the code around a line, by default the current one (0),",
    "                     with ctx lines on either side of it.",
    "[w]hole              Show all of the code.",
    "[p]rint [name]       Show a variable, KEYS or ARGV; without a name all local variables.",
    "[b]reak              Show the breakpoints.",
    "[b]reak <line>       Add a breakpoint. break -<line> removes it, break 0 removes all.",
    "[t]race              Show the call stack.",
    "[e]val <code>        Run Lua code. It sees global variables only.",
    "[r]edis <cmd>        Run a command, as the script could.",
    "[m]axlen [len]       Set how much of a value is shown; 0 means all of it.",
    "[a]bort              Stop the script. In sync mode its changes are kept.",
    "",
    "In the script itself:",
    "redis.debug(...)     Shows values here.",
    "redis.breakpoint()   Stops before the next line.",
};

int64_t NumberIn(std::span<const std::string_view> words, size_t index, int64_t otherwise) {
  return words.size() > index ? protocol::ParseInt64(words[index]).value_or(0) : otherwise;
}

std::string Joined(std::span<const std::string_view> words) { return fmt::format("{}", fmt::join(words, " ")); }

// What stands on the stack behind the variables.
bool IsTemporary(std::string_view name) { return name.starts_with("(*"); }

// As an error says it to a person: without the code that means nothing.
std::string_view WithoutCode(std::string_view error) {
  if (error.starts_with("ERR ")) error.remove_prefix(4);
  return error;
}

// What the error on top of the stack says.
std::string ErrorOnTop(lua_State* lua) {
  if (!lua_istable(lua, -1)) return lua_isstring(lua, -1) != 0 ? lua_tostring(lua, -1) : ValueText(lua, -1);
  lua_pushliteral(lua, "err");
  lua_rawget(lua, -2);
  std::string text = lua_isstring(lua, -1) != 0 ? std::string(WithoutCode(lua_tostring(lua, -1))) : std::string();
  lua_pop(lua, 1);
  return text;
}

}  // namespace

// The first letter is enough.
const Debugger::Command Debugger::kCommands[] = {
    {"help", 1, &Debugger::Help},
    {"step", 1, &Debugger::Step},
    {"next", 1, &Debugger::Step},
    {"continue", 1, &Debugger::Continue},
    {"list", 1, &Debugger::List},
    {"whole", 1, &Debugger::ListAll},
    {"print", 1, &Debugger::PrintVariables},
    {"break", 1, &Debugger::Break},
    {"trace", 1, &Debugger::Trace},
    {"eval", 1, &Debugger::Evaluate},
    {"redis", 2, &Debugger::CallCommand},
    {"maxlen", 1, &Debugger::Truncate},
    {"abort", 1, &Debugger::Abort},
};

Debugger::Debugger(Interpreter& interpreter, const Debugging& debugging)
    : interpreter_(interpreter),
      console_(debugging.console),
      patience_ms_(debugging.patience_ms),
      outlives_client_(debugging.outlives_client) {
  std::string_view code = debugging.code.substr(0, debugging.code.find_last_not_of(" \t\r\n") + 1);
  while (!code.empty()) {
    const size_t end = code.find('\n');
    lines_.push_back(code.substr(0, end));
    code.remove_prefix(end == std::string_view::npos ? code.size() : end + 1);
  }
  interpreter_.set_debugger(this);
}

Debugger::~Debugger() { interpreter_.set_debugger(nullptr); }

// ---- when to stop

std::string_view Debugger::OnHook(lua_State* lua, lua_Debug& where) {
  if (is_stopped_) return {};  // the client's `eval` runs a coroutine, which has its own hook
  const bool is_line = where.event == LUA_HOOKLINE;
  if (!is_line && console_.HasGone()) return BecomeOrphan();
  std::string_view reason;
  if (is_line && breakpoints_.contains(where.currentline)) {
    reason = "break point";
  } else if (is_line && stop_wanted_) {
    reason = "redis.breakpoint() called";
  } else if (is_line && stepping_) {
    reason = "step over";
  } else if (patience_ms_ != 0 && MonotonicUs() - running_since_us_ > patience_ms_ * 1000) {
    reason = "timeout reached, infinite loop?";
  } else {
    return {};
  }
  lua_getinfo(lua, "Sl", &where);
  if (where.source != kSource) return {};  // code from loadstring
  const Interpreter::Unlimited unlimited(interpreter_);
  current_line_ = where.currentline;
  stepping_ = stop_wanted_ = shows_commands_ = false;
  console_.Say(fmt::format("* Stopped at {}, stop reason = {}", current_line_, reason));
  PrintLine(current_line_);
  is_stopped_ = true;
  const std::string_view ending = Converse(lua);
  is_stopped_ = false;
  running_since_us_ = MonotonicUs();
  return ending;
}

std::string_view Debugger::BecomeOrphan() {
  if (!outlives_client_) return "ERR the debugging client has disconnected";
  interpreter_.set_debugger(nullptr);  // a script like any other
  console_.Leave();
  return {};
}

std::string_view Debugger::Converse(lua_State* lua) {
  goes_on_ = false;
  while (!goes_on_) {
    const DebugConsole::Heard heard = console_.Send() ? console_.Listen() : DebugConsole::Heard::kNothing;
    if (heard == DebugConsole::Heard::kNonsense) return "ERR protocol error";
    if (heard == DebugConsole::Heard::kNothing) return BecomeOrphan();
    const Words words = console_.words();
    const auto* const command = std::ranges::find_if(kCommands, [&](const Command& row) {
      return words.size() >= row.words_min && (protocol::EqualsIgnoreCase(words[0], row.name) ||
                                               protocol::EqualsIgnoreCase(words[0], row.name.substr(0, 1)));
    });
    if (command == std::end(kCommands)) {
      console_.Say("<error> Unknown Redis Lua debugger command or wrong number of arguments.");
      continue;
    }
    (this->*command->run)(lua, words);
  }
  return ended_by_;
}

void Debugger::Step(lua_State*, Words) { stepping_ = shows_commands_ = goes_on_ = true; }
void Debugger::Continue(lua_State*, Words) { goes_on_ = true; }

void Debugger::Abort(lua_State*, Words) {
  ended_by_ = "ERR script aborted for user request";
  goes_on_ = true;
}

void Debugger::Break(lua_State*, Words words) {
  for (std::string_view word : words.subspan(1)) SetBreakpoint(word);
  if (words.size() > 1) return;
  if (breakpoints_.empty()) return console_.Say("No breakpoints set. Use 'b <line>' to add one.");
  console_.Say(fmt::format("{} breakpoints set:", breakpoints_.size()));
  for (int64_t line : breakpoints_) PrintLine(line);
}

void Debugger::SetBreakpoint(std::string_view word) {
  const std::optional<int64_t> line = protocol::ParseInt64(word);
  if (!line) return console_.Say(fmt::format("Invalid argument:'{}'", word));
  if (*line == 0) {
    breakpoints_.clear();
    return console_.Say("All breakpoints removed.");
  }
  if (*line < 0) {
    const bool was_there = *line != INT64_MIN && breakpoints_.erase(-*line) != 0;
    return console_.Say(was_there ? "Breakpoint removed." : "No breakpoint in the specified line.");
  }
  if (breakpoints_.size() == kBreakpointsMax) return console_.Say("Too many breakpoints set.");
  if (*line > static_cast<int64_t>(lines_.size()) || !breakpoints_.insert(*line).second)
    return console_.Say("Wrong line number.");
  PrintLines(*line, 1);
}

// ---- what there is to see

void Debugger::PrintLine(int64_t line) {
  const bool exists = line >= 1 && line <= static_cast<int64_t>(lines_.size());
  console_.Say(fmt::format("{}{}{:<3} {}", line == current_line_ ? "->" : "  ", breakpoints_.contains(line) ? '#' : ' ',
                           line, exists ? lines_[static_cast<size_t>(line - 1)] : "<out of range source code line>"));
}

void Debugger::PrintLines(int64_t around, int64_t context) {
  const auto count = static_cast<int64_t>(lines_.size());
  around = std::clamp<int64_t>(around, 0, count + context + 1);
  for (int64_t line = std::max<int64_t>(around - context, 1); line <= std::min(around + context, count); ++line)
    PrintLine(line);
}

void Debugger::PrintValue(std::string text) {
  if (value_max_ == 0 || text.size() <= value_max_) return console_.Say(std::move(text));
  text.resize(value_max_);
  console_.Say(text + " ...");
  if (!std::exchange(hinted_, true))
    console_.Say("<hint> The above reply was trimmed. Use 'maxlen 0' to disable trimming.");
}

void Debugger::Help(lua_State*, Words) {
  for (std::string_view line : kHelp) console_.Say(std::string(line));
}

void Debugger::List(lua_State*, Words words) {
  const int64_t line = NumberIn(words, 1, 0), context = NumberIn(words, 2, kContext);
  const auto count = static_cast<int64_t>(lines_.size());
  PrintLines(line <= 0 ? current_line_ : line, std::clamp<int64_t>(context, 0, count));
}

void Debugger::ListAll(lua_State*, Words) { PrintLines(1, static_cast<int64_t>(lines_.size())); }

void Debugger::PrintVariables(lua_State* lua, Words words) {
  if (words.size() == 2) return PrintNamed(lua, words[1]);
  lua_Debug frame{};
  const int top = lua_gettop(lua);
  int count = 0;
  const char* name = nullptr;
  lua_getstack(lua, 0, &frame);
  while ((name = lua_getlocal(lua, &frame, count + 1)) != nullptr && !IsTemporary(name)) {
    PrintValue(fmt::format("<value> {} = {}", name, ValueText(lua, -1)));
    lua_settop(lua, top);
    ++count;
  }
  lua_settop(lua, top);
  if (count == 0) console_.Say("No local variables in the current context.");
}

void Debugger::PrintNamed(lua_State* lua, std::string_view name) {
  lua_Debug frame{};
  for (int level = 0; lua_getstack(lua, level, &frame) != 0; ++level) {
    int found = 0;  // the last of that name hides those before it
    for (int i = 1; const char* const local = lua_getlocal(lua, &frame, i); ++i) {
      lua_pop(lua, 1);
      if (local == name) found = i;
    }
    if (found == 0) continue;
    lua_getlocal(lua, &frame, found);
    PrintValue("<value> " + ValueText(lua, -1));
    return lua_pop(lua, 1);
  }
  if (name != "KEYS" && name != "ARGV") return console_.Say("No such variable.");
  Evaluate(lua, name, "<value> ");
}

void Debugger::Trace(lua_State* lua, Words) {
  lua_Debug frame{};
  std::string_view word = "In";
  for (int level = 0; lua_getstack(lua, level, &frame) != 0; ++level) {
    lua_getinfo(lua, "Snl", &frame);
    if (frame.source != kSource || frame.currentline <= 0) continue;
    console_.Say(fmt::format("{} {}:", word, frame.name != nullptr ? frame.name : "top level"));
    PrintLine(frame.currentline);
    word = "From";
  }
}

void Debugger::Truncate(lua_State*, Words words) {
  if (words.size() > 1) {
    const int64_t wanted = NumberIn(words, 1, 0);
    value_max_ = wanted == 0 ? 0 : static_cast<size_t>(std::max<int64_t>(wanted, kValueMaxLeast));
    hinted_ = true;
  }
  console_.Say(value_max_ == 0 ? "<value> replies are unlimited."
                               : fmt::format("<value> replies are truncated at {} bytes.", value_max_));
}

// ---- code and commands

void Debugger::Evaluate(lua_State* lua, Words words) { Evaluate(lua, Joined(words.subspan(1)), "<retval> "); }

void Debugger::Evaluate(lua_State* lua, std::string_view code, std::string_view label) {
  const int top = lua_gettop(lua);
  if (LoadText(lua, fmt::format("return {}", code), "@ldb_eval") != 0) lua_settop(lua, top);
  const bool ok = (lua_gettop(lua) > top || LoadText(lua, code, "@ldb_eval") == 0) && lua_pcall(lua, 0, 1, 0) == 0;
  PrintValue(ok ? fmt::format("{}{}", label, ValueText(lua, -1)) : "<error> " + ErrorOnTop(lua));
  lua_settop(lua, top);
}

void Debugger::CallCommand(lua_State* lua, Words words) {
  constexpr std::string_view kCall = "return redis.pcall(...)";
  const int top = lua_gettop(lua);
  if (lua_checkstack(lua, static_cast<int>(words.size()) + LUA_MINSTACK) == 0 ||
      LoadText(lua, kCall, "@ldb_redis") != 0)
    return console_.Say("<error> The script's stack is full.");
  for (std::string_view word : words.subspan(1)) lua_pushlstring(lua, word.data(), word.size());
  shows_commands_ = true;
  if (lua_pcall(lua, static_cast<int>(words.size()) - 1, 0, 0) != 0) console_.Say("<error> " + ErrorOnTop(lua));
  shows_commands_ = false;
  lua_settop(lua, top);
}

void Debugger::OnCommand(lua_State* lua, std::span<const std::string_view> argv) {
  if (!shows_commands_) return;
  console_.Say("<redis> " + Joined(argv));
  if (lua_istable(lua, -1)) {
    lua_pushliteral(lua, "err");
    lua_rawget(lua, -2);
    const bool is_error = lua_isstring(lua, -1) != 0;
    lua_pop(lua, 1);
    if (is_error) return console_.Say("<error> " + ErrorOnTop(lua));
  }
  PrintValue("<reply> " + ReplyText(lua, -1, interpreter_.version()));
}

void Debugger::Print(lua_State* lua) {
  const Interpreter::Unlimited unlimited(interpreter_);
  lua_Debug caller{};
  if (lua_getstack(lua, 1, &caller) != 0) lua_getinfo(lua, "l", &caller);
  std::string text = fmt::format("<debug> line {}: ", caller.currentline);
  for (int i = 1, count = lua_gettop(lua); i <= count; ++i) text += (i > 1 ? ", " : "") + ValueText(lua, i);
  console_.Say(std::move(text));
}

}  // namespace tessera::scripting
