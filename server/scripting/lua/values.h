// Values on their way between Lua and replies, as Redis converts them.
//
//   reply                     in Lua (version 2 of the protocol)   in version 3
//   status, error             {ok=text}, {err=text}                the same
//   integer, string           number, string                       the same
//   null                      false                                nil
//   array                     table                                the same
//   double, big number        string                               {double=number}, {big_number=digits}
//   map, set                  table of all                         {map={key=value}}, {set={member=true}}
//   boolean, verbatim string  number, string                       boolean, {verbatim_string={format=, string=}}
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "protocol/reply_sink.h"
#include "protocol/reply_writer.h"
#include "server/scripting/lua/lua.h"
#include "server/scripting/memory_budget.h"

namespace tessera::scripting {

// A field that marks a command's error as counted, in case the script raises or returns it again.
inline constexpr const char kCountedMark[] = "ignore_error_stats_update";

// Leaves one value on the stack of `lua` for each reply. The stack has room for what is nested in a reply, and there is
// memory (Interpreter::Unlimited).
class LuaReply final : public protocol::ReplySink {
 public:
  LuaReply(lua_State* lua, int version, const MemoryBudget& budget)
      : lua_(lua), budget_(budget), base_(lua_gettop(lua)), version_(version) {}

  // The reply as a whole is an error.
  bool is_error() const { return is_error_; }
  // False if values were dropped because the interpreter's memory had reached its ceiling.
  bool is_complete() const { return is_complete_; }

  void SimpleString(std::string_view text) override;
  void Error(std::string_view text) override;
  void Integer(int64_t value) override;
  void Bulk(std::string_view bytes) override;
  void Double(double value) override;
  void BigNumber(std::string_view digits) override;
  void Bool(bool value) override;
  void Verbatim(std::string_view format, std::string_view text) override;
  void Null() override;
  void Begin(protocol::Aggregate kind, int64_t n) override;
  void BeginOpen() override;
  void End(protocol::Aggregate kind, int64_t n) override;
  void EndBehind(std::string_view first, int64_t n) override;
  void Restart() override;

 private:
  // A table under way. Members of maps and sets are gathered as a list first.
  struct Frame {
    protocol::Aggregate kind;
    int table;     // where it stands on the stack
    int64_t left;  // values to come; negative: until End
    int next = 1;  // index of the next value
  };
  bool Fits(size_t bytes) { return is_complete_ = is_complete_ && budget_.used() + bytes <= budget_.ceiling(); }
  void Push(std::string_view text) {
    lua_pushlstring(lua_, text.empty() ? "" : text.data(), Fits(text.size()) ? text.size() : 0);
  }
  // A table with this one field, whose value is on top.
  void Wrap(const char* field);
  // The value on top is complete: it belongs to the table under way, if there is one.
  void Complete();
  void Finish();

  lua_State* lua_;
  const MemoryBudget& budget_;
  const int base_;
  const int version_;
  bool is_error_ = false, is_complete_ = true;
  std::vector<Frame> frames_;
};

// Replies with the value on top of the stack, which stays there. `version`: what the script has set by redis.setresp.
// Returns false and writes nothing if the reply would exceed `bytes_max` or take seconds to write. A small table can
// have a huge reply, because it may contain another table many times.
bool ReplyWithValue(lua_State* lua, int version, size_t bytes_max, protocol::ReplyWriter& reply);

}  // namespace tessera::scripting
