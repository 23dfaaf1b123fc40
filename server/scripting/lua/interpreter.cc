#include "server/scripting/lua/interpreter.h"

#include <sys/resource.h>

#include <algorithm>
#include <bit>
#include <cassert>
#include <cstdio>
#include <cstdlib>
#include <tuple>
#include <utility>

#include "server/scripting/lua/bytecode.h"
#include "server/scripting/lua/debugger.h"
#include "server/scripting/lua/loader.h"
#include "server/scripting/lua/redis_library.h"
#include "server/scripting/lua/sandbox.h"
#include "server/scripting/lua/string_table.h"
#include "server/scripting/lua/values.h"

// The archive refers to these instead of the standard streams (lua.cmake). Scripts cannot reach their users.
extern "C" {
[[gnu::used, gnu::visibility("hidden")]] extern FILE* const tessera_lua_stdin = nullptr;
[[gnu::used, gnu::visibility("hidden")]] extern FILE* const tessera_lua_stdout = nullptr;
[[gnu::used, gnu::visibility("hidden")]] extern FILE* const tessera_lua_stderr = nullptr;
}

namespace tessera::scripting {
namespace {

// Most instructions take nanoseconds, but one that calls a C function can take milliseconds.
constexpr int kInstructionsPerLook = 1000;
// Instructions that allocate much are slow too, so the hook also fires after this many bytes.
constexpr size_t kBytesPerLook = size_t{4} << 20;
constexpr size_t kScratchKept = size_t{16} << 10;
// Lua's defaults, in percent.
constexpr int kCollectorPause = 200, kCollectorSpeed = 200;

// How much of the thread's stack a script may use. The rest is for the commands that it calls, and for the recursion
// that Lua limits itself.
size_t StackForScripts() {
  constexpr rlim_t kUsual = rlim_t{8} << 20;
  rlimit limit{};
  return (getrlimit(RLIMIT_STACK, &limit) == 0 ? std::min(limit.rlim_cur, kUsual) : kUsual) / 8 * 3;
}

// What jemalloc and mimalloc take for a block: there are four sizes between two powers of two.
size_t Footprint(size_t size) {
  if (size <= 128) return (size + 15) & ~size_t{15};
  const size_t step = std::bit_floor(size - 1) / 4;
  return (size + step - 1) & ~(step - 1);
}

// Whether the function on top of the stack, or a function nested in it, assigns a global variable.
bool AssignsGlobals(lua_State* lua) {
  std::string bytecode;
  const auto append = [](lua_State* /*lua*/, const void* bytes, size_t size, void* text) {
    static_cast<std::string*>(text)->append(static_cast<const char*>(bytes), size);
    return 0;
  };
  lua_dump(lua, append, &bytecode);
  return BytecodeAssignsGlobals(bytecode);
}

size_t BytesOf(std::span<const std::string_view> values) {
  constexpr size_t kOverhead = 48;  // a string's header and a table's slot
  size_t bytes = 0;
  for (const std::string_view value : values) bytes += value.size() + kOverhead;
  return bytes;
}

// An error's text ends at the first NUL, as in Redis.
std::string_view ErrorTextOnTop(lua_State* lua) {
  const char* const text = lua_tostring(lua, -1);
  return text == nullptr ? "unknown error" : text;
}

// As tostring, which a library that is being loaded does not have.
void PushText(lua_State* lua, int index) {
  switch (lua_type(lua, index)) {
    case LUA_TSTRING:
    case LUA_TNUMBER:
      return lua_pushvalue(lua, index);
    case LUA_TBOOLEAN:
      lua_pushstring(lua, lua_toboolean(lua, index) != 0 ? "true" : "false");
      return;
    case LUA_TNIL:
      return lua_pushliteral(lua, "nil");
    default:
      lua_pushfstring(lua, "%s: %p", luaL_typename(lua, index), lua_topointer(lua, index));
  }
}

// The fields of an error's table, also if the script returned it.
Interpreter::Outcome OutcomeOnTop(lua_State* lua) {
  using Outcome = Interpreter::Outcome;
  if (!lua_istable(lua, -1)) return Outcome::kDone;
  lua_pushliteral(lua, "err");
  lua_rawget(lua, -2);
  lua_pushstring(lua, kCountedMark);
  lua_rawget(lua, -3);
  const bool is_error = lua_type(lua, -2) == LUA_TSTRING, counted = lua_toboolean(lua, -1) != 0;
  lua_pop(lua, 2);
  return !is_error ? Outcome::kDone : counted ? Outcome::kCountedError : Outcome::kError;
}

// Into the table on top of the stack.
void CopyFields(lua_State* lua, int from) {
  lua_pushvalue(lua, from);
  for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
    lua_pushvalue(lua, -2);
    lua_insert(lua, -2);
    lua_rawset(lua, -5);
  }
  lua_pop(lua, 1);
}

}  // namespace

void Function::Release() {
  if (interpreter != nullptr) interpreter->Release(reference);
  *this = {};
}

Interpreter::Interpreter(Purpose purpose, ScriptHost& host)
    : purpose_(purpose), host_(host), heap_bytes_(host.heap_bytes()), stack_bytes_(StackForScripts()) {
  OpenState();
  const auto set_library = [this] {
    Protect(lua_);
    lua_pushvalue(lua_, -1);
    lua_setfield(lua_, -3, "redis");
    lua_setfield(lua_, -2, "server");
  };
  OpenSandbox(lua_);
  PushRedisLibrary(lua_, purpose);
  set_library();
  if (purpose == Purpose::kFunctions) {
    lua_newtable(lua_);
    CopyFields(lua_, -2);
    running_globals_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
    lua_newtable(lua_);
    PushLoadingLibrary(lua_);
    set_library();
    loading_globals_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  }
  globals_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  lua_pushcfunction(lua_, DescribeError);
  describe_error_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  SetHook(kInstructionsPerLook);
}

Interpreter::~Interpreter() {
  Allocate(this, scratch_.data(), scratch_.size(), 0);
  lua_close(lua_);
}

void Interpreter::OpenState() {
  main_ = lua_ = thread_ = lua_newstate(Allocate, this);
  if (lua_ == nullptr) std::abort();  // the process cannot allocate a few kilobytes
  CheckStringTable(lua_);
  // Lua creates these messages where nothing would catch a memory error. If they exist already, that cannot fail.
  for (const char* const message : {"C stack overflow", "error in error handling"}) {
    lua_pushstring(lua_, message);
    luaL_ref(lua_, LUA_REGISTRYINDEX);
  }
}

// ---- memory

void* Interpreter::Allocate(void* self, void* block, size_t old_size, size_t new_size) {
  auto& interpreter = *static_cast<Interpreter*>(self);
  MemoryBudget& budget = interpreter.budget_;
  if (new_size > old_size) {
    const size_t more = new_size - old_size;
    interpreter.allocated_since_look_ += more;
    if (interpreter.allocated_since_look_ > kBytesPerLook || budget.NeedsCollection(more)) [[unlikely]] {
      interpreter.LookSoon();
      if (interpreter.limited_ && !budget.AllowsGrowth(old_size, new_size)) return nullptr;
    }
  }
  void* result = nullptr;
  if (new_size == 0) {
    std::free(block);
  } else {
    result = block == nullptr ? std::malloc(new_size) : std::realloc(block, new_size);
    if (result == nullptr) return nullptr;
  }
  budget.OnResized(old_size, new_size);
  interpreter.heap_bytes_ += Footprint(new_size) - Footprint(old_size);
  return result;
}

void Interpreter::Reserve(lua_State* lua, size_t bytes) {
  if (!limited_ || !budget_.NeedsCollection(bytes)) return;
  CollectGarbage();
  StopIfKilled(lua);
  if (!budget_.Fits(bytes)) FailForMemory(lua);
}

void Interpreter::FailForMemory(lua_State* lua) {
  // The C interface has no function for it, so request a block that Allocate refuses.
  if (limited_) lua_newuserdata(lua, MemoryBudget::kBlockMax + 1);
  lua_pushliteral(lua, "not enough memory");
  lua_error(lua);
  std::abort();
}

void Interpreter::CollectGarbage() {
  constexpr int kStepsPerLook = 100;  // less than a millisecond
  // The data of a running script now counts as live, which would hide it from HasMuchGarbage when the script ends.
  collected_ |= limited_ && budget_.used() > MemoryBudget::kGarbageMax;
  const Unlimited unlimited(*this);  // the collector allocates when it shrinks the string table
  // The first cycle may have begun before the garbage arose. Each cycle only halves the interpreter's own buffers.
  for (int cycle = 1;; ++cycle) {
    const size_t before = budget_.used();
    for (int steps = 1; lua_gc(thread_, LUA_GCSTEP, 0) == 0; ++steps)
      if (steps % kStepsPerLook == 0) PollHost();
    if (cycle >= 2 && budget_.used() + budget_.used() / 16 >= before) break;
  }
  budget_.OnCollected();
}

void Interpreter::ResizeScratch(lua_State* lua, size_t size) {
  void* const block = Allocate(this, scratch_.data(), scratch_.size(), size);
  if (block == nullptr) FailForMemory(lua);
  scratch_ = {static_cast<char*>(block), size};
}

void Interpreter::ReleaseLargeScratch() {
  if (scratch_.size() <= kScratchKept) return;
  Allocate(this, scratch_.data(), scratch_.size(), 0);
  scratch_ = {};
}

// ---- interrupting a script

void Interpreter::Hook(lua_State* lua, lua_Debug* where) {
  Interpreter& self = Of(lua);
  if (self.debugger_ != nullptr && !self.ended()) self.ended_by_ = self.debugger_->OnHook(lua, *where);
  if (self.hurried_) self.SetHook(kInstructionsPerLook);
  self.ReleaseLargeScratch();  // left behind by a function that failed
  self.Look(lua);
}

void Interpreter::SetHook(int instructions) {
  hurried_ = instructions == 1;
  lua_sethook(thread_, Hook, LUA_MASKCOUNT | (debugger_ != nullptr ? LUA_MASKLINE : 0), instructions);
}

void Interpreter::LookSoon() {
  if (!hurried_) SetHook(1);
}

void Interpreter::SwitchTo(lua_State* thread) {
  thread_ = thread;
  SetHook(hurried_ ? 1 : kInstructionsPerLook);
}

void Interpreter::set_debugger(Debugger* debugger) {
  debugger_ = debugger;
  SetHook(kInstructionsPerLook);
}

void Interpreter::Look(lua_State* lua) {
  allocated_since_look_ = 0;
  PollHost();
  StopIfKilled(lua);
  Reserve(lua, 0);
}

void Interpreter::PollHost() {
  if (debugger_ != nullptr) return;
  if (const std::string_view reason = host_.Interrupt(); !reason.empty() && !ended()) ended_by_ = reason;
}

void Interpreter::StopIfKilled(lua_State* lua) {
  if (!ended()) return;
  LookSoon();  // code that catches the error ends at its next instruction
  lua_createtable(lua, 0, 1);
  lua_pushlstring(lua, ended_by_.data(), ended_by_.size());
  lua_setfield(lua, -2, "err");
  lua_error(lua);
}

void Interpreter::CheckStack(lua_State* lua) const {
  if (!IsStackFull()) return;
  lua_pushliteral(lua, "C stack overflow");
  lua_error(lua);
}

// ---- compiling and running

Function Interpreter::Compile(std::string_view code, std::string* error) {
  // This also keeps the counters of Lua's lexer from overflowing.
  if (code.size() > MemoryBudget::kBlockMax) {
    *error = "the code is longer than 512 MiB";
    return {};
  }
  budget_.set_limit(host_.MemoryLimit(budget_.used()) + 2 * code.size());
  if (budget_.NeedsCollection(0)) CollectGarbage();
  limited_ = true;
  const int status = LoadText(lua_, code, purpose_ == Purpose::kScripts ? "@user_script" : "@user_function");
  limited_ = false;
  Function function;
  if (status == 0) {
    // Code that only reads globals does not need their read-only view, which is slower.
    if (!AssignsGlobals(lua_)) {
      lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
      lua_setfenv(lua_, -2);
    }
    function = Keep(lua_);
  } else {
    *error = ErrorTextOnTop(lua_);
    lua_pop(lua_, 1);
  }
  if (budget_.HasMuchGarbage()) CollectGarbage();
  ended_by_.clear();
  return function;
}

Function Interpreter::Keep(lua_State* lua) {
  const Unlimited unlimited(*this);  // a refused allocation could damage the registry
  ++kept_functions_;
  return {this, luaL_ref(lua, LUA_REGISTRYINDEX)};
}

void Interpreter::Release(int reference) {
  luaL_unref(lua_, LUA_REGISTRYINDEX, reference);
  // After FUNCTION FLUSH, no script may come that would drive the collector.
  if (--kept_functions_ > 0 || budget_.used() < MemoryBudget::kGarbageMax) return;
  CollectGarbage();
  ended_by_.clear();
}

void Interpreter::PushList(std::span<const std::string_view> values) {
  lua_createtable(lua_, static_cast<int>(values.size()), 0);
  int i = 0;
  for (std::string_view value : values) {
    lua_pushlstring(lua_, value.data(), value.size());
    lua_rawseti(lua_, -2, ++i);
  }
}

// The handler of uncaught errors. Returns a new table {err, source, line}: the error itself may be a library.
int Interpreter::DescribeError(lua_State* lua) {
  lua_Debug where{};
  // The function that failed. If that is a C function, its caller.
  bool known = false;
  for (int level = 1; level <= 2 && where.currentline <= 0; ++level)
    known = lua_getstack(lua, level, &where) != 0 && lua_getinfo(lua, "Sl", &where) != 0;
  lua_settop(lua, 1);
  lua_createtable(lua, 0, 4);
  if (lua_istable(lua, 1)) {
    for (const char* const field : {"err", kCountedMark}) {
      lua_pushstring(lua, field);
      lua_rawget(lua, 1);
      lua_setfield(lua, 2, field);
    }
  } else {
    lua_pushliteral(lua, "ERR ");
    PushText(lua, 1);
    lua_concat(lua, 2);
    lua_setfield(lua, 2, "err");
  }
  if (known) {
    lua_pushstring(lua, where.source);
    lua_setfield(lua, 2, "source");
    lua_pushinteger(lua, where.currentline);
    lua_setfield(lua, 2, "line");
  }
  return 1;
}

std::string Interpreter::ErrorOnTop() {
  // An error in the handler itself, for want of memory or room on the stack, is a text.
  if (!lua_istable(lua_, -1)) return "ERR " + std::string(ErrorTextOnTop(lua_));
  lua_pushliteral(lua_, "err");
  lua_rawget(lua_, -2);
  std::string text = lua_isstring(lua_, -1) != 0 ? std::string(ErrorTextOnTop(lua_)) : "ERR unknown error";
  lua_pop(lua_, 1);
  return text;
}

void Interpreter::ReplyWithError(std::string_view name, protocol::ReplyWriter& reply) {
  const auto text_of = [this](const char* field) {
    if (!lua_istable(lua_, -1)) return std::string();
    lua_pushstring(lua_, field);
    lua_rawget(lua_, -2);
    std::string text = lua_isstring(lua_, -1) != 0 ? std::string(ErrorTextOnTop(lua_)) : std::string();
    lua_pop(lua_, 1);
    return text;
  };
  std::string text = ErrorOnTop();
  text.append(" script: ").append(name);
  if (const std::string source = text_of("source"), line = text_of("line"); !line.empty())
    text.append(", on ").append(source).append(":").append(line).append(".");
  reply.Error(text);
}

void Interpreter::SetKeysAndArguments(std::span<const std::string_view> keys, std::span<const std::string_view> args) {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
  PushList(keys);
  lua_setfield(lua_, -2, "KEYS");
  PushList(args);
  lua_setfield(lua_, -2, "ARGV");
  lua_pop(lua_, 1);
}

bool Interpreter::CallProtected(int arguments, int results) {
  const int handler = lua_gettop(lua_) - arguments;
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, describe_error_);
  lua_insert(lua_, handler);
  stack_end_ = reinterpret_cast<uintptr_t>(__builtin_frame_address(0)) - stack_bytes_;
  limited_ = true;
  const int status = lua_pcall(lua_, arguments, results, handler);
  limited_ = false;
  lua_remove(lua_, handler);
  ReleaseLargeScratch();
  if (std::exchange(collector_changed_, false)) {
    lua_gc(lua_, LUA_GCSETPAUSE, kCollectorPause);
    lua_gc(lua_, LUA_GCSETSTEPMUL, kCollectorSpeed);
    lua_gc(lua_, LUA_GCRESTART, 0);
  }
  if (std::exchange(collected_, false) || status == LUA_ERRMEM || budget_.HasMuchGarbage()) {
    if (purpose_ == Purpose::kScripts) SetKeysAndArguments({}, {});
    CollectGarbage();
  }
  ended_by_.clear();
  return status == 0;
}

Interpreter::Outcome Interpreter::Run(const Call& call, protocol::ReplyWriter& reply) {
  if (call.may_suspend) [[unlikely]]
    return RunOnOwnThread(call, reply);
  if (call.debugging == nullptr) [[likely]]
    return RunCall(call, reply);
  const Debugger debugger(*this, *call.debugging);
  return RunCall(call, reply);
}

Interpreter::Outcome Interpreter::RunOnOwnThread(const Call& call, protocol::ReplyWriter& reply) {
  lua_ = lua_newthread(main_);
  const int thread = luaL_ref(main_, LUA_REGISTRYINDEX);
  SwitchTo(lua_);
  const Outcome outcome = RunCall(call, reply);
  lua_ = main_;
  SwitchTo(main_);
  luaL_unref(main_, LUA_REGISTRYINDEX, thread);
  return outcome;
}

void Interpreter::WhileSuspended(const std::function<void()>& wait) {
  assert(lua_ != main_ && !limited_);
  auto own = std::tuple(lua_, version_, stack_end_, std::exchange(argv_, {}), std::exchange(ended_by_, {}), collected_,
                        collector_changed_);
  lua_State* const thread = thread_;
  const size_t limit = budget_.limit();
  lua_ = main_;
  SwitchTo(main_);
  const int keys = SaveGlobal("KEYS"), arguments = SaveGlobal("ARGV");
  wait();
  RestoreGlobal("KEYS", keys);
  RestoreGlobal("ARGV", arguments);
  budget_.set_limit(limit);
  std::tie(lua_, version_, stack_end_, argv_, ended_by_, collected_, collector_changed_) = std::move(own);
  SwitchTo(thread);
}

int Interpreter::SaveGlobal(const char* name) {
  lua_rawgeti(main_, LUA_REGISTRYINDEX, globals_);
  lua_pushstring(main_, name);
  lua_rawget(main_, -2);
  lua_remove(main_, -2);
  return luaL_ref(main_, LUA_REGISTRYINDEX);
}

void Interpreter::RestoreGlobal(const char* name, int reference) {
  if (reference == LUA_REFNIL) return;
  lua_rawgeti(main_, LUA_REGISTRYINDEX, globals_);
  lua_rawgeti(main_, LUA_REGISTRYINDEX, reference);
  lua_setfield(main_, -2, name);
  lua_pop(main_, 1);
  luaL_unref(main_, LUA_REGISTRYINDEX, reference);
}

Interpreter::Outcome Interpreter::RunCall(const Call& call, protocol::ReplyWriter& reply) {
  // The server has already accepted the arguments, so they do not count.
  budget_.set_limit(host_.MemoryLimit(budget_.used()) + BytesOf(call.keys) + BytesOf(call.args));
  const size_t live_before = budget_.live();
  version_ = 2;
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, call.reference);
  if (purpose_ == Purpose::kScripts) {
    SetKeysAndArguments(call.keys, call.args);
  } else {
    PushList(call.keys);
    PushList(call.args);
  }
  const bool ok = CallProtected(lua_gettop(lua_) - 1, 1);
  Outcome outcome = OutcomeOnTop(lua_);
  if (!ok) {
    ReplyWithError(call.name, reply);
    if (outcome == Outcome::kDone) outcome = Outcome::kError;
  } else if (!ReplyWithValue(lua_, version_, budget_.ceiling() - std::min(budget_.used(), budget_.ceiling()), reply)) {
    reply.Error("ERR not enough memory or time for the reply of script: " + std::string(call.name));
    outcome = Outcome::kError;
  }
  lua_settop(lua_, 0);
  // A large result has survived the collection in CallProtected. This one does not poll the host, which must not send
  // the reply before the script's writes are propagated.
  if (budget_.live() > 2 * live_before + MemoryBudget::kGarbageMax) {
    lua_gc(lua_, LUA_GCCOLLECT, 0);
    budget_.OnCollected();
  }
  return outcome;
}

void Interpreter::ReplaceGlobals(int by) {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, by);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
  for (lua_pushnil(lua_); lua_next(lua_, -2) != 0;) {
    lua_pop(lua_, 1);
    lua_pushvalue(lua_, -1);
    lua_pushnil(lua_);
    lua_rawset(lua_, -4);
  }
  CopyFields(lua_, -2);
  lua_pop(lua_, 2);
}

std::string Interpreter::LoadLibrary(int reference, std::vector<RegisteredFunction>* functions) {
  registering_ = functions;
  ReplaceGlobals(loading_globals_);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, reference);
  std::string error;
  if (!CallProtected(0, 0)) error = ErrorOnTop();
  lua_settop(lua_, 0);
  ReplaceGlobals(running_globals_);
  registering_ = nullptr;
  return error;
}

}  // namespace tessera::scripting
