#include "server/scripting/lua/values.h"

#include <algorithm>
#include <limits>
#include <string>

#include "server/base/clock.h"
#include "server/scripting/lua/libraries.h"

namespace tessera::scripting {

using protocol::Aggregate;

void LuaReply::Wrap(const char* field) {
  lua_createtable(lua_, 0, 1);
  lua_insert(lua_, -2);
  lua_setfield(lua_, -2, field);
}

void LuaReply::Complete() {
  while (!frames_.empty()) {
    Frame& frame = frames_.back();
    if (Fits(0)) {
      lua_rawseti(lua_, frame.table, frame.next++);
    } else {
      lua_pop(lua_, 1);
    }
    if (frame.left < 0 || --frame.left > 0) return;
    Finish();
  }
}

// The table of the last frame, on top of the stack, has all its values.
void LuaReply::Finish() {
  const Frame frame = frames_.back();
  frames_.pop_back();
  if (frame.kind != Aggregate::kMap && frame.kind != Aggregate::kSet && frame.kind != Aggregate::kAttribute) return;
  const bool pairs = frame.kind != Aggregate::kSet;
  lua_newtable(lua_);  // not sized in advance, which would change the order of pairs()
  for (int i = 1; i < frame.next; i += pairs ? 2 : 1) {
    lua_rawgeti(lua_, -2, i);
    if (lua_isnil(lua_, -1)) {
      lua_pop(lua_, 1);
      continue;
    }
    if (pairs) {
      lua_rawgeti(lua_, -3, i + 1);
    } else {
      lua_pushboolean(lua_, 1);
    }
    lua_rawset(lua_, -3);
  }
  lua_remove(lua_, -2);
  Wrap(pairs ? "map" : "set");
}

void LuaReply::SimpleString(std::string_view text) {
  Push(text);
  Wrap("ok");
  Complete();
}

void LuaReply::Error(std::string_view text) {
  is_error_ |= frames_.empty();
  Push(text);
  Wrap("err");
  lua_pushboolean(lua_, 1);
  lua_setfield(lua_, -2, kCountedMark);
  Complete();
}

void LuaReply::Integer(int64_t value) {
  lua_pushnumber(lua_, static_cast<lua_Number>(value));
  Complete();
}

void LuaReply::Bulk(std::string_view bytes) {
  Push(bytes);
  Complete();
}

void LuaReply::Double(double value) {
  lua_pushnumber(lua_, value);
  Wrap("double");
  Complete();
}

void LuaReply::BigNumber(std::string_view digits) {
  Push(digits);
  Wrap("big_number");
  Complete();
}

void LuaReply::Bool(bool value) {
  lua_pushboolean(lua_, value);
  Complete();
}

void LuaReply::Verbatim(std::string_view format, std::string_view text) {
  lua_createtable(lua_, 0, 2);
  Push(text);
  lua_setfield(lua_, -2, "string");
  Push(format);
  lua_setfield(lua_, -2, "format");
  Wrap("verbatim_string");
  Complete();
}

void LuaReply::Null() {
  if (version_ == 2) {
    lua_pushboolean(lua_, 0);
  } else {
    lua_pushnil(lua_);
  }
  Complete();
}

void LuaReply::Begin(Aggregate kind, int64_t n) {
  const int64_t values = kind == Aggregate::kMap || kind == Aggregate::kAttribute ? 2 * n : n;
  // The announced size is not trusted. The table grows as needed.
  constexpr int64_t kPreallocationMax = 1 << 20;
  lua_createtable(lua_, static_cast<int>(std::clamp<int64_t>(values, 0, is_complete_ ? kPreallocationMax : 0)), 0);
  frames_.push_back({.kind = kind, .table = lua_gettop(lua_), .left = values});
  if (values > 0) return;
  Finish();
  Complete();
}

void LuaReply::BeginOpen() {
  lua_newtable(lua_);
  frames_.push_back({.kind = Aggregate::kArray, .table = lua_gettop(lua_), .left = -1});
}

void LuaReply::End(Aggregate kind, int64_t) {
  frames_.back().kind = kind;
  Finish();
  Complete();
}

void LuaReply::EndBehind(std::string_view first, int64_t) {
  Finish();
  Push(first);
  Complete();  // goes into the table around, which is not on top but known by its place
  Complete();
}

void LuaReply::Restart() {
  frames_.clear();
  is_error_ = false;
  is_complete_ = true;
  lua_settop(lua_, base_);
}

namespace {

// What a table and an element take in Lua. They are charged to a reply, in addition to its strings.
constexpr size_t kTableBytes = 64, kSlotBytes = 16;

// The field of the table on top, raw, if it is of that type; it is then on top.
bool GetField(lua_State* lua, std::string_view name, int type) {
  lua_pushlstring(lua, name.data(), name.size());
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

std::string_view UpToNul(std::string_view text) { return text.substr(0, text.find('\0')); }

std::string WithoutLineEnds(std::string_view text) {
  std::string line(text);
  std::ranges::replace(line, '\r', ' ');
  std::ranges::replace(line, '\n', ' ');
  return line;
}

// Writes values until their size exceeds a limit.
class ValueWriter {
 public:
  ValueWriter(lua_State* lua, int version, size_t bytes_max, protocol::ReplyWriter& reply)
      : lua_(lua), version_(version), bytes_left_(static_cast<int64_t>(bytes_max)), reply_(reply) {}

  // Writes the value on top of the stack, which stays there.
  void Write();
  bool is_full() const { return bytes_left_ < 0; }

 private:
  void WriteTable(Aggregate kind);
  void WriteList();
  void CheckTime();
  bool Charge(size_t bytes) { return (bytes_left_ -= static_cast<int64_t>(bytes)) >= 0; }
  // Returns the string on top of the stack, or an empty one if it does not fit.
  std::string_view ChargedText() {
    const std::string_view text = TextAt(lua_, -1);
    return Charge(text.size()) ? text : "";
  }

  lua_State* const lua_;
  const int version_;
  int64_t bytes_left_;
  int64_t tables_ = 0, deadline_us_ = 0;
  protocol::ReplyWriter& reply_;
};

// The server cannot serve others while a reply is half written. Size does not bound the time: traversing a table that
// was emptied takes as long as when it was full.
void ValueWriter::CheckTime() {
  constexpr int64_t kTablesPerCheck = 128, kProcessorUsMax = 5'000'000;
  if (++tables_ % kTablesPerCheck != 0) return;
  const int64_t now_us = ThreadUs();
  if (deadline_us_ == 0) deadline_us_ = now_us + kProcessorUsMax;
  if (now_us > deadline_us_) bytes_left_ = -1;
}

// Pairs or members: counted first, for the reply begins with their number.
void ValueWriter::WriteTable(Aggregate kind) {
  int64_t count = 0;
  for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) ++count;
  if (!Charge(kTableBytes + 2 * kSlotBytes * static_cast<size_t>(count))) return;
  kind == Aggregate::kMap ? reply_.Map(count) : reply_.Set(count);
  for (lua_pushnil(lua_); lua_next(lua_, -2) != 0;) {
    lua_pushvalue(lua_, -2);  // a copy, for converting a number to text in place would confuse lua_next
    Write();
    lua_pop(lua_, 1);
    if (kind == Aggregate::kMap) Write();
    lua_pop(lua_, 1);
  }
}

void ValueWriter::WriteList() {
  int64_t count = 0;
  while (true) {
    lua_rawgeti(lua_, -1, static_cast<int>(count + 1));
    const bool end = lua_isnil(lua_, -1);
    lua_pop(lua_, 1);
    if (end) break;
    ++count;
  }
  if (!Charge(kTableBytes + kSlotBytes * static_cast<size_t>(count))) return;
  reply_.Array(count);
  for (int64_t i = 1; i <= count; ++i) {
    lua_rawgeti(lua_, -1, static_cast<int>(i));
    Write();
    lua_pop(lua_, 1);
  }
}

void ValueWriter::Write() {
  if (is_full()) return;
  if (lua_checkstack(lua_, 8) == 0) {
    constexpr std::string_view kTooDeep = "ERR reached lua stack limit";
    Charge(kTooDeep.size());
    return reply_.Error(kTooDeep);
  }
  switch (lua_type(lua_, -1)) {
    case LUA_TSTRING:
      return reply_.Bulk(ChargedText());
    case LUA_TNUMBER: {
      // As the processor converts what is out of range.
      const double value = lua_tonumber(lua_, -1);
      constexpr double kLimit = 9223372036854775808.0;
      return reply_.Integer(value >= -kLimit && value < kLimit ? static_cast<int64_t>(value)
                                                               : std::numeric_limits<int64_t>::min());
    }
    case LUA_TBOOLEAN:
      if (version_ == 3) return reply_.Bool(lua_toboolean(lua_, -1) != 0);
      return lua_toboolean(lua_, -1) != 0 ? reply_.Integer(1) : reply_.Null();
    case LUA_TTABLE:
      break;
    default:
      return reply_.Null();
  }
  CheckTime();
  if (GetField(lua_, "err", LUA_TSTRING)) {
    reply_.Error(UpToNul(ChargedText()));
  } else if (GetField(lua_, "ok", LUA_TSTRING)) {
    reply_.SimpleString(WithoutLineEnds(UpToNul(ChargedText())));
  } else if (GetField(lua_, "double", LUA_TNUMBER)) {
    reply_.Double(lua_tonumber(lua_, -1));
  } else if (GetField(lua_, "map", LUA_TTABLE)) {
    WriteTable(Aggregate::kMap);
  } else if (GetField(lua_, "set", LUA_TTABLE)) {
    WriteTable(Aggregate::kSet);
  } else if (GetField(lua_, "big_number", LUA_TSTRING)) {
    reply_.BigNumber(WithoutLineEnds(ChargedText()));
  } else if (GetField(lua_, "verbatim_string", LUA_TTABLE)) {
    if (!GetField(lua_, "format", LUA_TSTRING)) {
      reply_.Null();
    } else {
      const std::string format(ChargedText());
      lua_pop(lua_, 1);
      if (GetField(lua_, "string", LUA_TSTRING)) {
        reply_.Verbatim(format, ChargedText());
        lua_pop(lua_, 1);
      } else {
        reply_.Null();
      }
    }
  } else {
    return WriteList();
  }
  lua_pop(lua_, 1);
}

}  // namespace

bool ReplyWithValue(lua_State* lua, int version, size_t bytes_max, protocol::ReplyWriter& reply) {
  const protocol::ReplyWriter::Deferred start = reply.Here();
  ValueWriter writer(lua, version, bytes_max, reply);
  writer.Write();
  if (writer.is_full()) reply.Discard(start);
  return !writer.is_full();
}

}  // namespace tessera::scripting
