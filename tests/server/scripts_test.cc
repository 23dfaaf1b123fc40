// Scripts as one client sees them, and what they propagate to replicas and files.
#include "server/scripting/scripts.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/context.h"
#include "server/scripting/memory_budget.h"
#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

using Lines = std::vector<std::string>;

TEST(Scripts, WhatTheyChangeIsToldTogether) {
  CommandFixture server;
  EXPECT_EQ(server("EVAL \"redis.call('SET', 'a', 1) return redis.call('INCR', 'a')\" 0"), ":2");
  EXPECT_EQ(server.TakePropagated(), (Lines{"MULTI", "SET a 1", "INCR a", "EXEC"}));
  EXPECT_EQ(server("EVAL \"return redis.call('INCR', 'a')\" 0"), ":3");
  EXPECT_EQ(server.TakePropagated(), Lines{"INCR a"});
  EXPECT_EQ(server("EVAL \"redis.call('INCR', 'a') error('later')\" 0").substr(0, 4), "-ERR");
  EXPECT_EQ(server.TakePropagated(), Lines{"INCR a"});
  EXPECT_EQ(server("EVAL \"return redis.call('GET', 'a')\" 0"), "\"4\"");
  EXPECT_EQ(server.TakePropagated(), Lines{});
}

// In the midst of a script the replicas that writes need are gone.
void LoseReplicas(CommandContext& ctx) {
  ctx.services.options.mutable_config().min_replicas_to_write = 1;
  ctx.reply.Ok();
}
constexpr CommandRow kLoseReplicas = {.name = "losereplicas", .arity = 1, .handler = LoseReplicas};

TEST(Scripts, WhatHasWrittenIsBroughtToItsEnd) {
  CommandFixture server;
  server.commands.Add(kLoseReplicas);
  EXPECT_EQ(server("EVAL \"redis.call('SET', 'a', 1) redis.call('LOSEREPLICAS') return redis.call('SET', 'b', 2)\" 0"),
            "+OK");
  EXPECT_EQ(server("EVAL \"return redis.call('SET', 'c', 3)\" 0").substr(0, 11), "-NOREPLICAS");
  EXPECT_EQ(server("MGET a b c"), R"(["1", "2", (nil)])");
}

TEST(Scripts, TimeStandsStillForThem) {
  CommandFixture server;
  EXPECT_EQ(server("EVAL \"redis.call('SET', 'a', 1, 'PX', 1) local t = redis.call('TIME') local n = 0 "
                   "for i = 1, 3000000 do n = n + i end local u = redis.call('TIME') "
                   "return {redis.call('EXISTS', 'a'), t[1] == u[1] and t[2] == u[2]}\" 0"),
            "[:1, :1]");
}

TEST(Scripts, CommandsThatAnswerLateOrNothingGiveOneValue) {
  CommandFixture server;
  server("RPUSH l a b");
  EXPECT_EQ(server("EVAL \"return redis.call('LPOS', 'l', 'b')\" 0"), ":1");
  EXPECT_EQ(server("EVAL \"return redis.call('LPOS', 'l', 'x')\" 0"), "(nil)");
  EXPECT_EQ(server("EVAL \"return redis.call('LPOS', 'l', 'b', 'COUNT', 0)\" 0"), "[:1]");
  EXPECT_EQ(server("EVAL \"return redis.call('XREAD', 'STREAMS', 'x', '0')\" 0"), "(nil)");
}

TEST(Scripts, OneThatTakesAllMemoryFailsAndLeavesItToTheNext) {
  CommandFixture server;
  server.options.mutable_config().maxmemory = scripting::MemoryBudget::kLimitMin;
  const std::string greedy = "local t = {} for i = 1, 1e9 do t[i] = string.rep(tostring(i), 1000) end";
  for (int i = 0; i < 3; ++i) {
    EXPECT_NE(server("EVAL \"" + greedy + "\" 0").find("not enough memory"), std::string::npos);
    EXPECT_EQ(server("EVAL \"return #string.rep('x', 30000000)\" 0"), ":30000000");
  }
}

TEST(Scripts, NoStringTakesForever) {
  CommandFixture server;
  EXPECT_NE(server("EVAL \"return #string.rep('x', 1000000000)\" 0").find("not enough memory"), std::string::npos);
  EXPECT_NE(server("EVAL \"table.insert({}, -2147483648, 1)\" 0").find("position out of bounds"), std::string::npos);
}

TEST(Scripts, GlobalsStayAsTheyAre) {
  CommandFixture server;
  for (std::string_view code :
       {"redis = 1", "if false then KEYS = 1 end string = nil",
        "local function f() return function() ARGV = 1 end end f()()", "_G.redis = 1", "redis.call = nil",
        "rawset(redis, 'call', 1)", "local _, t = pairs(redis) t.call = 1", "local _, t = pairs(_G) t.redis = 1",
        "table.insert(redis, 1)", "loadstring('redis = 1')()"}) {
    EXPECT_NE(server("EVAL \"" + std::string(code) + "\" 0").find("Attempt to modify a readonly table"),
              std::string::npos)
        << code;
    EXPECT_EQ(server("EVAL \"return {type(redis.call), #KEYS, #ARGV, type(string), #redis}\" 1 k a"),
              "[\"function\", :1, :1, \"table\", :0]")
        << code;
  }
  EXPECT_EQ(server("EVAL \"return {next(redis) ~= nil, next({}) == nil}\" 0"), "[:1, :1]");
}

TEST(Scripts, WhileWritesArePausedThoseThatReadRun) {
  CommandFixture server;
  server("PING");  // the clock is read with the first command
  server("CLIENT PAUSE 100000 WRITE");
  const std::string reads = "#!lua flags=no-writes\nreturn 1", writes = "#!lua\nreturn 1", silent = "return 1";
  const auto waits = [&](const std::string& code) {
    const std::vector<std::string_view> argv = {"EVAL", code, "0"};
    Session client(server.clients.NextId());
    server.clients.Add(client);
    const bool postponed = server.dispatcher.Execute(client, argv, server.now_ms) == Dispatcher::Outcome::kPostponed;
    server.clients.Remove(client);
    return postponed;
  };
  EXPECT_FALSE(waits(reads));
  EXPECT_TRUE(waits(writes));
  EXPECT_TRUE(waits(silent));
}

TEST(FunctionLibraries, ThoseThatDoNotCompileAreKept) {
  CommandFixture server;
  const std::string broken = "#!lua name=broken\nthis is none", old = "without a first line";
  server.keyspace.functions().Add(broken);
  server.keyspace.functions().Add(old);
  EXPECT_EQ(server("FUNCTION LOAD \"#!lua name=good\\nredis.register_function('f', function() return 7 end)\""),
            "\"good\"");
  EXPECT_EQ(server("FCALL f 0"), ":7");
  const auto& kept = server.keyspace.functions().items();
  ASSERT_EQ(kept.size(), 3u);
  EXPECT_NE(std::ranges::find(kept, broken), kept.end());
  EXPECT_NE(std::ranges::find(kept, old), kept.end());
  EXPECT_EQ(server("FUNCTION DELETE broken"), "+OK");
  EXPECT_EQ(kept.size(), 2u);
}

TEST(FunctionLibraries, OthersAreToldTheirNamesPlainly) {
  CommandFixture server;
  const std::string code = "\\nredis.register_function('f', function() end)",
                    told = "\nredis.register_function('f', function() end)";
  for (std::string_view line : {"#!lua name=a", "#!LUA NAME=a", "#!lua \\\"name=a\\\"", "#!lua\\tname=a"}) {
    server("FUNCTION LOAD REPLACE \"" + std::string(line) + code + "\"");
    EXPECT_EQ(server.TakePropagated(), Lines{"FUNCTION LOAD REPLACE #!lua name=a" + told}) << line;
  }
}

TEST(FunctionLibraries, APrimaryOrAFileNeedNotAsk) {
  CommandFixture server;
  server("FUNCTION LOAD \"#!lua name=same\\nredis.register_function('f', function() return 1 end)\"");
  Session loader(server.clients.NextId());
  loader.kind = SessionKind::kLoader;
  const auto replay = [&](std::string_view code) {
    const std::vector<std::string_view> argv = {"FUNCTION", "LOAD", code};
    return server.dispatcher.Replay(loader, argv, server.now_ms).text();
  };
  EXPECT_EQ(replay("#!lua name=other\nfor a later engine"), "");
  EXPECT_EQ(replay("#!lua name=same\nredis.register_function('f', function() return 2 end)"), "");
  EXPECT_EQ(server("FCALL f 0"), ":2");
  EXPECT_EQ(server.keyspace.functions().items().size(), 2u);
}

}  // namespace
}  // namespace tessera
