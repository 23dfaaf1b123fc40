#include "server/scripting/luajit/tail_calls.h"

#include <gtest/gtest.h>

#include <string_view>

namespace tessera::scripting::luajit {
namespace {

struct Case {
  std::string_view code, rewritten;
};

TEST(TailCalls, BecomeValuesWhereOneIsWanted) {
  constexpr Case kCases[] = {
      {"return f(x)", "return (f(x))"},
      {"if a then return f(x) end return 1", "if a then return (f(x)) end return (1)"},
      {"if a then return f(x) else return g() end", "if a then return (f(x)) else return (g()) end"},
      {"repeat return f() until x", "repeat return (f()) until x"},
      {"return f(x);", "return (f(x));"},
      {"return {f(x), g(y)}", "return ({f(x), g(y)})"},
      {"return f(x) -- why, not\n", "return (f(x)) -- why, not\n"},
      {"return f'a return, here'", "return (f'a return, here')"},
      {"return [==[ ]] , ]==] .. f()", "return ([==[ ]] , ]==] .. f())"},
      {"return function() return f() end", "return (function() return f() end)"},
      // A command has one value, whichever function returns it.
      {"local function g() return redis.call('get', k(1)) or 0 end",
       "local function g() return (redis.call('get', k(1))) or 0 end"},
      {"local function g() return server.pcall('get') end", "local function g() return (server.pcall('get')) end"},
  };
  for (const Case& c : kCases) EXPECT_EQ(WithoutTailCalls(c.code), c.rewritten);
}

TEST(TailCalls, NothingElseIsTouched) {
  constexpr std::string_view kCases[] = {
      "",
      "return",
      "do return end",
      "return f(x), g(y)",
      "local function g() return unpack(t) end",
      "-- return f(x)\nlocal s = 'return f(x)'",
      "local t = {['return'] = 1, returned = 2}",
  };
  for (std::string_view code : kCases) EXPECT_EQ(WithoutTailCalls(code), code);
}

// The interpreter says what is wrong with it, so nothing may be lost here.
TEST(TailCalls, WhatIsNoProgramKeepsItsText) {
  for (std::string_view code : {"return 'unfinished", "return f(", "return [[", "end end return f()", "return --[["}) {
    std::string text = WithoutTailCalls(code);
    std::erase_if(text, [](char c) { return c == '(' || c == ')'; });
    std::string expected(code);
    std::erase_if(expected, [](char c) { return c == '(' || c == ')'; });
    EXPECT_EQ(text, expected);
  }
}

}  // namespace
}  // namespace tessera::scripting::luajit
