// During a slow script, other clients are read, get BUSY, and can kill it. The texts are those of Redis 7.2.
#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "server/records/log.h"
#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

constexpr std::string_view kBusy =
    "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
constexpr std::string_view kBusyFunction =
    "-BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.";
constexpr std::string_view kLibrary =
    "FUNCTION LOAD \"#!lua name=lib\\nredis.register_function('spin', function() while true do end end)\"";

class BusyScript : public testing::Test {
 protected:
  BusyScript() {
    log::SetLevel(log::Level::kNothing);
    server.options.mutable_config().busy_reply_threshold = 1;
    server.scripts.running().Meanwhile([this](bool busy) {
      ++looks;
      if (!busy || !said.empty()) return;
      for (std::string_view line : lines) said.push_back(server(other, line));
    });
  }

  // The replies to `lines` while the command runs. They must end it.
  std::string Run(std::string_view command, std::vector<std::string_view> meanwhile) {
    lines = std::move(meanwhile);
    said.clear();
    return server(command);
  }

  CommandFixture server;
  Session other{server.clients.NextId()};
  std::vector<std::string_view> lines;
  std::vector<std::string> said;
  int looks = 0;
};

TEST_F(BusyScript, OthersAreToldWhy) {
  const std::string reply =
      Run("EVAL 'while true do end' 0", {"GET k", "PING", "UNWATCH", "SHUTDOWN", "FUNCTION STATS", "MULTI", "GET k",
                                         "EXEC", "FUNCTION KILL", "SCRIPT KILL"});
  EXPECT_TRUE(reply.starts_with("-ERR Script killed by user with SCRIPT KILL... script: ")) << reply;
  const std::vector<std::string> expected = {
      std::string(kBusy),
      std::string(kBusy),
      "+OK",
      std::string(kBusy),
      std::string(kBusy),
      "+OK",
      std::string(kBusy),
      "-EXECABORT Transaction discarded because of: " + std::string(kBusy.substr(1)),
      std::string(kBusy),
      "+OK"};
  EXPECT_EQ(said, expected);
  EXPECT_EQ(server("PING"), "+PONG");
}

TEST_F(BusyScript, NothingHelpsItEscape) {
  for (std::string_view script :
       {"while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() while true do end end) end",
        "local f f = function() while true do end end while true do pcall(coroutine.wrap(f)) end",
        "while true do local c = coroutine.create(function() while true do end end) coroutine.resume(c) end",
        "while true do collectgarbage() end", "while true do pcall(redis.call, 'GET', 'k') end",
        "while true do string.gsub('aaaa', 'a', function() while true do end end) end",
        "local m = {__index = function() while true do end end} local t = setmetatable({}, m) t.x = nil return t.x",
        "while true do pcall(table.sort, {3, 2, 1}, function() while true do end end) end"}) {
    const std::string reply = Run("EVAL \"" + std::string(script) + "\" 0", {"SCRIPT KILL"});
    EXPECT_TRUE(reply.starts_with("-ERR Script killed by user")) << script << ": " << reply;
  }
}

// One call within the interpreter, in which no instruction ends.
TEST_F(BusyScript, APatternThatTakesLongCanBeEnded) {
  for (std::string_view script :
       {"return string.match(string.rep(' ', 300000) .. 'x', '^(.-)%s*$')",
        "return string.find(string.rep('a', 40), string.rep('a?', 40) .. string.rep('a', 40))",
        "for word in string.gmatch(string.rep(' ', 300000), '%s*x') do end",
        "return pcall(string.gsub, string.rep(' ', 300000), '%s*x', '')"}) {
    const std::string reply = Run("EVAL \"" + std::string(script) + "\" 0", {"SCRIPT KILL"});
    EXPECT_TRUE(reply.starts_with("-ERR Script killed by user")) << script << ": " << reply;
  }
}

TEST_F(BusyScript, FunctionsHaveTheirOwnKill) {
  EXPECT_EQ(server(kLibrary), "\"lib\"");
  const std::string reply = Run("FCALL spin 0", {"PING", "SCRIPT KILL", "FUNCTION STATS", "FUNCTION KILL"});
  EXPECT_TRUE(reply.starts_with("-ERR Script killed by user with SCRIPT KILL... script: spin")) << reply;
  ASSERT_EQ(said.size(), 4u);
  EXPECT_EQ(said[0], kBusyFunction);
  EXPECT_EQ(said[1], kBusyFunction);
  EXPECT_NE(said[2].find("\"FCALL\""), std::string::npos) << said[2];
  EXPECT_NE(said[2].find("\"duration_ms\""), std::string::npos) << said[2];
  EXPECT_EQ(said[3], "+OK");
}

TEST_F(BusyScript, NobodyRunsNobodyIsKilled) {
  EXPECT_EQ(server("SCRIPT KILL"), "-NOTBUSY No scripts in execution right now.");
  EXPECT_EQ(server("FUNCTION KILL"), "-NOTBUSY No scripts in execution right now.");
}

TEST_F(BusyScript, ATransactionGoesOnBehindIt) {
  server("MULTI");
  server("SET a 1");
  server("EVAL 'while true do end' 0");
  server("SET b 2");
  const std::string reply = Run("EXEC", {"GET a", "SCRIPT KILL"});
  EXPECT_EQ(said, (std::vector<std::string>{std::string(kBusy), "+OK"}));
  EXPECT_NE(reply.find("Script killed by user"), std::string::npos) << reply;
  EXPECT_EQ(server("GET b"), "\"2\"");
  EXPECT_EQ(server.TakePropagated(), (std::vector<std::string>{"MULTI", "SET a 1", "SET b 2", "EXEC"}));
}

// A client that waits for a list is served when the script has ended, not after the next client's command.
TEST_F(BusyScript, WhoWaitsForKeysWaitsForItsEnd) {
  Session waiting{server.clients.NextId()};
  server.clients.Add(waiting);
  const std::vector<std::string_view> command = {"BLPOP", "l", "0"};
  server.dispatcher.Execute(waiting, command, server.now_ms);
  const std::string reply =
      Run("EVAL \"redis.call('RPUSH', 'l', 'x') local t = os.clock() while os.clock() - t < 0.05 do end "
          "return redis.call('LLEN', 'l')\" 0",
          {"UNWATCH", "SCRIPT KILL"});
  ASSERT_EQ(said.size(), 2u);
  EXPECT_EQ(said[0], "+OK");
  EXPECT_TRUE(said[1].starts_with("-UNKILLABLE Sorry the script already executed write commands")) << said[1];
  EXPECT_EQ(reply, ":1");
  EXPECT_NE(server.TakeReply(waiting).DebugText().find("\"x\""), std::string::npos);
  server.clients.Remove(waiting);
}

// The process exits in the middle of a script, whose writes are never propagated.
TEST_F(BusyScript, ShutdownLeavesNoHalf) {
  server("SET before 1");
  server.TakePropagated();
  server("MULTI");
  server("SET a 1");
  server("EVAL \"redis.call('SET', 'b', 1) while true do end\" 0");
  server("SET c 1");
  Run("EXEC", {"SHUTDOWN NOSAVE"});
  EXPECT_TRUE(server.loop.stopped());
  EXPECT_EQ(server.TakePropagated(), std::vector<std::string>());
  EXPECT_EQ(server.keyspace.db(0).size(), 3u);  // what stood behind the script was not run
}

// A command is one instruction, however long it takes: others would wait for a hundred thousand of them.
TEST_F(BusyScript, SLOW_SlowCommandsAreLookedAfterOneByOne) {
  server("SETRANGE k 67108863 x");
  looks = 0;
  constexpr int kCalls = 20;
  EXPECT_EQ(Run("EVAL \"for i = 1, 20 do redis.call('BITCOUNT', 'k') end return 1\" 0", {}), ":1");
  EXPECT_GE(looks, kCalls - 1);
}

}  // namespace
}  // namespace tessera
