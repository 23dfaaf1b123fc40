// The parts around the Lua interpreter that need no server process.
#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "server/scripting/lua/long_brackets.h"
#include "server/scripting/memory_budget.h"
#include "tests/support/command_fixture.h"

namespace tessera::scripting {
namespace {

constexpr size_t Mebibytes(size_t count) { return count << 20; }

TEST(MemoryBudget, TheLimitFollowsMaxmemory) {
  EXPECT_EQ(MemoryBudget::LimitFor({}), Mebibytes(2048));
  EXPECT_EQ(MemoryBudget::LimitFor({.maxmemory = 1}), Mebibytes(64));
  EXPECT_EQ(MemoryBudget::LimitFor({.maxmemory = Mebibytes(100), .usable = Mebibytes(1000)}), Mebibytes(100));
  EXPECT_EQ(MemoryBudget::LimitFor({.maxmemory = Mebibytes(10'000)}), Mebibytes(2048));
}

TEST(MemoryBudget, TheLimitFitsTheContainer) {
  constexpr size_t kUsable = Mebibytes(320);
  EXPECT_EQ(MemoryBudget::LimitFor({.usable = kUsable}), Mebibytes(128));
  EXPECT_EQ(MemoryBudget::LimitFor({.usable = kUsable, .data = Mebibytes(120)}), Mebibytes(80));
  EXPECT_EQ(MemoryBudget::LimitFor({.usable = kUsable, .data = Mebibytes(20), .other_interpreters = Mebibytes(100)}),
            Mebibytes(80));
  EXPECT_EQ(MemoryBudget::LimitFor({.maxmemory = Mebibytes(220), .usable = kUsable}), Mebibytes(40));
  EXPECT_EQ(MemoryBudget::LimitFor({.usable = kUsable, .data = Mebibytes(400)}), Mebibytes(10));
}

TEST(MemoryBudget, RepeatedFailuresDoNotRaiseTheCeiling) {
  MemoryBudget budget;
  budget.set_limit(Mebibytes(64));
  constexpr size_t kStep = Mebibytes(1);
  // A script that catches every error and keeps its memory.
  while (budget.used() < Mebibytes(200) && (!budget.NeedsCollection(kStep) || budget.AllowsGrowth(0, kStep))) {
    budget.OnResized(0, kStep);
    budget.OnCollected();
  }
  EXPECT_EQ(budget.used(), Mebibytes(128));
}

TEST(LongBrackets, OnlyNestedOnesAreRewritten) {
  EXPECT_EQ(WithoutNestedBrackets("return [[ a [[ b ]] .. [[c]]"), "return [=[ a [[ b ]=] .. [[c]]");
  EXPECT_EQ(WithoutNestedBrackets("--[[ [[ ]=] ]] x"), "--[==[ [[ ]=] ]==] x");
  EXPECT_EQ(WithoutNestedBrackets("[[ [[ unfinished"), "[=[ [[ unfinished");
  for (std::string_view code :
       {"'[[ [[ ]]'", R"("\" [[ [[ ]]")", "-- [[ [[ ]]\n", "[=[ [[ [[ ]] ]=]", "t[ [[a]] ]", "'"})
    EXPECT_EQ(WithoutNestedBrackets(code), code);
}

// Code that assigns no global gets the real table of globals, so missing an assignment would open the sandbox.
TEST(Sandbox, AnAssignmentIsFoundBehindEveryKindOfConstant) {
  CommandFixture server;
  const std::string code =
      "local up, t = 1, {} local function f(a, b) return t[true], t[false], a == nil, up + 2.5, 'text', b end "
      "local function g() return function() redis = 1 end end g()()";
  EXPECT_NE(server("EVAL \"" + code + "\" 0").find("Attempt to modify a readonly table"), std::string::npos);
}

}  // namespace
}  // namespace tessera::scripting
