// The functions of the table library that can take long, made interruptible. A table with 31 elements can have the
// length 2^30.
#include <cstdint>

#include "server/scripting/lua/interpreter.h"
#include "server/scripting/lua/libraries.h"
#include "server/scripting/lua/sandbox.h"

namespace tessera::scripting {
namespace {

constexpr int kTable = 1;

int CheckLength(lua_State* lua) {
  luaL_checktype(lua, kTable, LUA_TTABLE);
  return static_cast<int>(lua_objlen(lua, kTable));
}

void Copy(lua_State* lua, int from, int to) {
  lua_rawgeti(lua, kTable, from);
  lua_rawseti(lua, kTable, to);
}

int Insert(lua_State* lua) {
  constexpr int kPositionMin = -1'000'000;  // every index between the position and 1 is moved too
  const auto end = static_cast<int>(CheckLength(lua) + lua_Integer{1});
  CheckWritable(lua, kTable);
  int position = end;
  if (lua_gettop(lua) != 2) {
    if (lua_gettop(lua) != 3) return luaL_error(lua, "wrong number of arguments to 'insert'");
    position = static_cast<int>(luaL_checkinteger(lua, 2));
    luaL_argcheck(lua, position >= kPositionMin, 2, "position out of bounds");
  }
  Pacer pacer(lua);
  for (int i = end; i > position; --i, pacer.Step()) Copy(lua, i - 1, i);
  lua_rawseti(lua, kTable, position);
  return 0;
}

int Remove(lua_State* lua) {
  const int last = CheckLength(lua);
  const auto position = static_cast<int>(luaL_optinteger(lua, 2, last));
  if (position < 1 || position > last) return 0;
  lua_rawgeti(lua, kTable, position);
  Pacer pacer(lua);
  for (int i = position; i < last; ++i, pacer.Step()) Copy(lua, i + 1, i);
  lua_pushnil(lua);
  lua_rawseti(lua, kTable, last);
  return 1;
}

// table.move(source, first, last, to [, target]), as in Lua 5.3.
int Move(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_checkint(lua, 2), last = luaL_checkint(lua, 3), to = luaL_checkint(lua, 4);
  const int target = lua_isnoneornil(lua, 5) ? 1 : 5;
  luaL_checktype(lua, target, LUA_TTABLE);
  CheckWritable(lua, target);
  const bool is_backward = to > first && to <= last && lua_rawequal(lua, 1, target) != 0;
  Pacer pacer(lua);
  for (int64_t done = 0; done <= last - first; ++done, pacer.Step()) {
    const int64_t offset = is_backward ? last - first - done : done;
    lua_rawgeti(lua, 1, static_cast<int>(first + offset));
    lua_rawseti(lua, target, static_cast<int>(to + offset));
  }
  lua_pushvalue(lua, target);
  return 1;
}

int ForEachIndex(lua_State* lua) {
  Interpreter::Of(lua).CheckStack(lua);
  const int length = CheckLength(lua);
  luaL_checktype(lua, 2, LUA_TFUNCTION);
  Pacer pacer(lua);
  for (int done = 0; done < length; ++done, pacer.Step()) {
    lua_pushvalue(lua, 2);
    lua_pushinteger(lua, done + 1);
    lua_rawgeti(lua, kTable, done + 1);
    lua_call(lua, 2, 1);
    if (!lua_isnil(lua, -1)) return 1;
    lua_pop(lua, 1);
  }
  return 0;
}

// Lua 5.1's quicksort. It is not stable, so the order of equal elements depends on making the same comparisons.
class Sorter {
 public:
  explicit Sorter(lua_State* lua) : lua_(lua), has_function_(!lua_isnil(lua, kFunction)), pacer_(lua) {}

  // Recurses into the smaller part only.
  void Sort(int first, int last) {
    while (first < last) {
      if (IsLess(last, first)) Swap(first, last);
      if (last - first == 1) return;
      const int middle = first + (last - first) / 2;
      if (IsLess(middle, first)) {
        Swap(middle, first);
      } else if (IsLess(last, middle)) {
        Swap(middle, last);
      }
      if (last - first == 2) return;
      const int pivot = Partition(first, middle, last);
      if (pivot - first < last - pivot) {
        Sort(first, pivot - 1);
        first = pivot + 1;
      } else {
        Sort(pivot + 1, last);
        last = pivot - 1;
      }
    }
  }

 private:
  static constexpr int kFunction = 2, kPivot = 3;

  // Returns the final position of the element at `middle`.
  int Partition(int first, int middle, int last) {
    lua_rawgeti(lua_, kTable, middle);  // at kPivot
    Swap(middle, last - 1);
    int up = first, down = last - 1;
    while (true) {
      while (lua_rawgeti(lua_, kTable, ++up), Compare(kPivot + 1, kPivot)) {
        if (up > last) luaL_error(lua_, "invalid order function for sorting");
        lua_pop(lua_, 1);
      }
      while (lua_rawgeti(lua_, kTable, --down), Compare(kPivot, kPivot + 2)) {
        if (down < first) luaL_error(lua_, "invalid order function for sorting");
        lua_pop(lua_, 1);
      }
      if (down < up) break;
      lua_rawseti(lua_, kTable, up);
      lua_rawseti(lua_, kTable, down);
    }
    lua_settop(lua_, kFunction);
    Swap(last - 1, up);
    return up;
  }

  // Compares two values on the stack.
  bool Compare(int a, int b) {
    pacer_.Step();
    if (!has_function_) return lua_lessthan(lua_, a, b) != 0;
    lua_pushvalue(lua_, kFunction);
    lua_pushvalue(lua_, a);
    lua_pushvalue(lua_, b);
    lua_call(lua_, 2, 1);
    const bool is_less = lua_toboolean(lua_, -1) != 0;
    lua_pop(lua_, 1);
    return is_less;
  }

  // Compares two elements of the table.
  bool IsLess(int i, int j) {
    lua_rawgeti(lua_, kTable, i);
    lua_rawgeti(lua_, kTable, j);
    const bool is_less = Compare(kFunction + 1, kFunction + 2);
    lua_pop(lua_, 2);
    return is_less;
  }

  void Swap(int i, int j) {
    lua_rawgeti(lua_, kTable, i);
    lua_rawgeti(lua_, kTable, j);
    lua_rawseti(lua_, kTable, i);
    lua_rawseti(lua_, kTable, j);
  }

  lua_State* const lua_;
  const bool has_function_;
  Pacer pacer_;
};

int Sort(lua_State* lua) {
  constexpr int kLengthMax = 1 << 30;
  Interpreter::Of(lua).CheckStack(lua);
  const int length = CheckLength(lua);
  luaL_argcheck(lua, length <= kLengthMax, kTable, "array too big");
  if (!lua_isnoneornil(lua, 2)) luaL_checktype(lua, 2, LUA_TFUNCTION);
  lua_settop(lua, 2);
  Sorter(lua).Sort(1, length);
  return 0;
}

}  // namespace

void SetTableFunctions(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"insert", Insert}, {"remove", Remove}, {"move", Move}, {"foreachi", ForEachIndex}, {"sort", Sort}};
  SetFunctions(lua, kFunctions);
}

}  // namespace tessera::scripting
