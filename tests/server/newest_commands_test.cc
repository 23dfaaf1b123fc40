// The commands and options of Redis 8.10, Redis 8.12 and Valkey 9.2. The expected replies come from their documents.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>
#include <string>
#include <vector>

#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

class NewestCommands : public ::testing::Test {
 protected:
  using Lines = std::vector<std::string>;
  using Dialogue = std::initializer_list<std::pair<std::string_view, std::string_view>>;

  ~NewestCommands() override {
    for (Session& client : others_) {
      server.blocking.Forget(client);
      server.pubsub.Forget(client);
      server.clients.Remove(client);
    }
  }

  // Without the quotes around strings.
  static std::string Plain(std::string text) {
    std::erase(text, '"');
    return text;
  }
  void Do(std::initializer_list<std::string_view> lines) {
    for (const std::string_view line : lines) EXPECT_FALSE(server(line).starts_with('-')) << line;
  }
  // An expected error need only be the beginning of the reply.
  void Expect(Dialogue dialogue) {
    for (const auto& [line, expected] : dialogue) {
      const std::string reply = Plain(server(line));
      EXPECT_EQ(expected.starts_with('-') ? reply.substr(0, expected.size()) : reply, expected) << line;
    }
  }
  Lines Propagated(std::string_view line) {
    server.TakePropagated();
    server(line);
    return server.TakePropagated();
  }
  // Another client, which has sent this line.
  Session& Client(std::string_view line) {
    Session& client = others_.emplace_back(server.clients.NextId());
    server.clients.Add(client);
    const Lines words = protocol::SplitArgs(line).value_or(Lines());
    server.dispatcher.Execute(client, std::vector<std::string_view>(words.begin(), words.end()), server.now_ms);
    return client;
  }
  std::string ReplyTo(Session& client) {
    return client.is_blocked() ? "blocked" : Plain(server.TakeReply(client).DebugText());
  }
  // "event key" for each keyspace event of the line.
  Lines Events(std::string_view line) {
    Do({"CONFIG SET notify-keyspace-events EA"});
    Session& listener = Client("PSUBSCRIBE __keyevent@*");
    Drain(listener);
    server(line);
    Lines events;
    const std::string bytes = Drain(listener);
    protocol::Reply message;
    size_t used = 0;
    for (std::string_view rest = bytes; !rest.empty(); rest.remove_prefix(used)) {
      if (protocol::ReplyParser().Parse(rest, used, message) != protocol::ReplyParser::Status::kReply) break;
      const std::string& channel = message.elements[2].text;
      events.push_back(channel.substr(channel.find(':') + 1) + " " + message.elements[3].text);
    }
    return events;
  }

  CommandFixture server;

 private:
  std::deque<Session> others_;
};

TEST_F(NewestCommands, LMoveMOrdersItsElements) {
  const std::tuple<std::string, std::string, std::string> cases[] = {
      {"LEFT LEFT COUNT 2 OBO", "[2, 1]", "[2, 1, x]"},
      {"LEFT LEFT COUNT 2 BULK", "[1, 2]", "[1, 2, x]"},
      {"LEFT RIGHT COUNT 2 OBO", "[1, 2]", "[x, 1, 2]"},
      {"LEFT RIGHT COUNT 2 BULK", "[1, 2]", "[x, 1, 2]"},
      {"RIGHT LEFT EXACTLY 2 OBO", "[2, 3]", "[2, 3, x]"},
      {"RIGHT LEFT EXACTLY 2 BULK", "[2, 3]", "[2, 3, x]"},
      {"RIGHT RIGHT EXACTLY 2 OBO", "[3, 2]", "[x, 3, 2]"},
      {"RIGHT RIGHT COUNT 9 BULK", "[1, 2, 3]", "[x, 1, 2, 3]"},
      {"RIGHT LEFT", "[3]", "[3, x]"},
      {"LEFT LEFT EXACTLY 4 BULK", "(nil)", "[x]"}};
  for (const auto& [how, reply, destination] : cases) {
    Do({"DEL a b", "RPUSH a 1 2 3", "RPUSH b x"});
    Expect({{"LMOVEM a b " + how, reply}, {"LRANGE b 0 -1", destination}});
  }
  Expect({{"LMOVEM a a LEFT LEFT EXACTLY 2 OBO", "[2, 1]"},
          {"LRANGE a 0 -1", "[2, 1, 3]"},
          {"LMOVEM a a LEFT RIGHT COUNT 2 BULK", "[2, 1]"},
          {"LRANGE a 0 -1", "[3, 2, 1]"},
          {"LMOVEM none b LEFT LEFT", "(nil)"},
          {"LMOVEM a b LEFT LEFT COUNT 2", "-ERR syntax error"},
          {"LMOVEM a b LEFT LEFT COUNT 0 OBO", "-ERR count should be greater than 0"},
          {"SET text v", "+OK"},
          {"LMOVEM a text LEFT LEFT", "-WRONGTYPE"},
          {"LLEN a", ":3"}});
}

TEST_F(NewestCommands, LMoveMReadsCompressedLists) {
  const std::string padding(200, 'x');
  Do({"CONFIG SET list-compress-depth 1"});
  for (int i = 0; i < 1000; ++i) Do({"RPUSH a " + std::to_string(i) + padding});
  const std::string all = server("LRANGE a 0 -1");
  Do({"LMOVEM a a RIGHT LEFT COUNT 700 BULK", "LMOVEM a a LEFT RIGHT COUNT 700 OBO"});
  Do({"LMOVEM a b RIGHT LEFT COUNT 600 OBO", "LMOVEM a b LEFT LEFT COUNT 600 BULK"});
  EXPECT_EQ(server("LRANGE b 0 -1"), all);
}

TEST_F(NewestCommands, LMoveMIsAPopAndAPushForReplicasAndListeners) {
  Do({"RPUSH a 1 2 3", "PEXPIREAT a 1800000000000"});
  EXPECT_EQ(Propagated("LMOVEM a a LEFT LEFT COUNT 3 OBO"), (Lines{"MULTI", "LPUSH a 1 2 3", "RPOP a 3", "EXEC"}));
  EXPECT_EQ(Propagated("BLMOVEM a b RIGHT RIGHT 0 COUNT 2 BULK"), (Lines{"MULTI", "RPOP a 2", "RPUSH b 2 1", "EXEC"}));
  EXPECT_EQ(Events("LMOVEM a b LEFT RIGHT"), (Lines{"rpush b", "lpop a", "del a"}));
}

TEST_F(NewestCommands, BLMoveMWaitsUntilTheListHasGrown) {
  Do({"RPUSH a 1"});
  Session& three = Client("BLMOVEM a b LEFT RIGHT 0 EXACTLY 3 BULK");
  Session& two = Client("BLMOVEM a c LEFT RIGHT 0 EXACTLY 2 BULK");
  Session& other_two = Client("BLMOVEM a d LEFT RIGHT 0 EXACTLY 2 BULK");
  Do({"RPUSH a 2"});
  EXPECT_EQ(ReplyTo(two), "[1, 2]");
  Do({"RPUSH a 3", "MULTI", "LINSERT a BEFORE 3 4", "LPUSHX a 5", "EXEC"});
  EXPECT_EQ(ReplyTo(three), "[5, 4, 3]") << "it has kept its place";
  Do({"RPUSH a 6"});
  EXPECT_EQ(ReplyTo(other_two), "blocked");
  Do({"SORT b STORE a"});
  EXPECT_EQ(ReplyTo(other_two), "[3, 4]");
  Session& some = Client("BLMOVEM e b LEFT RIGHT 0 COUNT 5 OBO");
  Do({"RPUSH e 7"});
  EXPECT_EQ(ReplyTo(some), "[7]");
  Do({"MULTI", "BLMOVEM a b LEFT LEFT 0 EXACTLY 2 OBO"});
  Expect({{"EXEC", "[(nil)]"}});
}

TEST_F(NewestCommands, ZMoveSelectsByRankOrScore) {
  Do({"ZADD a 1 one 2 two 3 three 4 four 5 five", "ZADD b 99 one 100 kept", "SET text v"});
  Expect({{"ZMOVE a b MIN", "[[one, 1]]"},
          {"ZMOVE a b MAX COUNT 2", "[[five, 5], [four, 4]]"},
          {"ZMOVE a b MIN COUNT 0", "(nil)"},
          {"ZMOVE a a MIN", "(nil)"},
          {"ZMOVE a b BYSCORE 7 8", "(nil)"},
          {"ZMOVE none text MIN", "(nil)"},
          {"ZMOVE a text MIN", "-WRONGTYPE"},
          {"ZMOVE a b MIN COUNT -1", "-ERR"},
          {"ZMOVE a b BYSCORE x 1", "-ERR min or max is not a float"},
          {"ZMOVE a b BYSCORE (2 +inf", "[[three, 3]]"},
          {"ZRANGE b 0 -1 WITHSCORES", "[one, 1, three, 3, four, 4, five, 5, kept, 100]"}});
  EXPECT_EQ(Events("ZMOVE a b MIN"), (Lines{"zadd b", "zpopmin a", "del a"}));
  EXPECT_EQ(Propagated("ZMOVE b a BYSCORE -inf 2"), (Lines{"MULTI", "ZADD a 1 one 2 two", "ZREM b one two", "EXEC"}));
  Do({"HELLO 3"});
  Expect({{"ZMOVE a b MAX", "[[two, ,2]]"}});
}

TEST_F(NewestCommands, BZMoveWaitsForItsSource) {
  Expect({{"BZMOVE a a MIN 0", "(nil)"}, {"BZMOVE a b MIN 0 COUNT 0", "-ERR count should be greater than 0"}});
  Session& refused = Client("BZMOVE a text MAX 0");
  Session& served = Client("BZMOVE a b MAX 0 COUNT 10");
  Do({"SET text v", "ZADD b 0 other"});
  EXPECT_EQ(ReplyTo(served), "blocked");
  Do({"ZADD a 1 x 2 y"});
  EXPECT_TRUE(ReplyTo(refused).starts_with("-WRONGTYPE"));
  EXPECT_EQ(ReplyTo(served), "[[y, 2], [x, 1]]");
}

TEST_F(NewestCommands, ZMoveMemberTakesNamesAndConditions) {
  Do({"ZADD a 1 old 2 new 3 NX 4 last", "ZADD b 99 old"});
  Expect({{"ZMOVEMEMBER a b NX MEMBERS 4 old new new none", "[[new, 2]]"},
          {"ZMOVEMEMBER a b MEMBERS 2 last old XX", "[[old, 1]]"},
          {"ZMOVEMEMBER a c XX MEMBERS 1 last", "(nil)"},
          {"ZMOVEMEMBER a b MEMBERS 2 last", "-ERR"},
          {"ZMOVEMEMBER a b MEMBERS 0 last", "-ERR"},
          {"ZMOVEMEMBER a b NX XX MEMBERS 1 last", "-ERR"},
          {"ZMOVEMEMBER a b NX NX NX", "-ERR syntax error"},
          {"ZMOVEMEMBER a b MEMBERS 2 last NX", "[[last, 4], [NX, 3]]"},
          {"EXISTS a c", ":0"},
          {"ZSCORE b old", "1"}});
}

TEST_F(NewestCommands, SetCountsAgreeWithTheOperations) {
  std::string keys;
  for (int set = 1; set <= 12; ++set) {
    std::string add = "SADD s" + std::to_string(set);
    for (int member = set == 1 ? 0 : 50; member < 600; member += set)
      add += (member % 7 == 0 ? " m" : " ") + std::to_string(member + set / 4);
    Do({add});
    keys += " s" + std::to_string(set);
    for (const std::string operation : {"SUNION", "SDIFF"}) {
      const std::string count = fmt::format("{}CARD {}{} none", operation, set + 1, keys);
      Expect({{count, server(fmt::format("{}STORE result{}", operation, keys))}, {count + " LIMIT 5", ":5"}});
    }
  }
  Do({"PFADD h a b c d", "SADD x a b c", "SADD y c d"});
  Expect({{"SUNIONCARD 2 x y APPROX", server("PFCOUNT h")},
          {"SUNIONCARD 2 s1 s2 LIMIT 9 APPROX", ":9"},
          {"SUNIONCARD 2 x x LIMIT 0", ":3"},
          {"SDIFFCARD 2 x x", ":0"},
          {"SDIFFCARD 2 none x", ":0"},
          {"SDIFFCARD 2 x h", "-WRONGTYPE"},
          {"SDIFFCARD 1 x APPROX", "-ERR syntax error"},
          {"SUNIONCARD 3 x y", "-ERR Number of keys"},
          {"COMMAND GETKEYS SUNIONCARD 2 x y APPROX", "[x, y]"}});
}

TEST_F(NewestCommands, BitRangeIntArrayListsOffsets) {
  Do({"SETBIT b 1 1", "SETBIT b 7 1", "SETBIT b 9 1", "SETBIT b 30 1"});
  Expect({{"BITRANGEINTARRAY b 0 -1", "[:1, :7, :9, :30]"},
          {"BITRANGEINTARRAY b 1 -1", "[:9, :30]"},
          {"BITRANGEINTARRAY b 5 10 BIT", "[:7, :9]"},
          {"BITRANGEINTARRAY b 28 100 ZEROS BIT", "[:28, :29, :31]"},
          {"BITRANGEINTARRAY b 0 -1 BIT LIMIT 1", "[:1]"},
          {"BITRANGEINTARRAY b 0 -1 LIMIT 1", "[:1, :7]"},
          {"BITRANGEINTARRAY b 0 -1 LIMIT 0", "[]"},
          {"BITRANGEINTARRAY b -9 -10", "[]"},
          {"BITRANGEINTARRAY none 0 -1 ZEROS", "[]"},
          {"BITRANGEINTARRAY none 0 -1 LIMIT -1", "-ERR"}});
}

TEST_F(NewestCommands, HImportBuildsHashesFromTheFieldsetsOfItsConnection) {
  Expect({{"HIMPORT SET k u a", "-ERR no such fieldset"},
          {"HIMPORT PREPARE u f f", "-ERR duplicate field name in fieldset"},
          {"HIMPORT PREPARE u old", "+OK"},
          {"HIMPORT PREPARE u name age", "+OK"},
          {"HIMPORT SET k u alice", "-ERR value count does not match"},
          {"SET k text EX 100", "+OK"}});
  EXPECT_EQ(Propagated("HIMPORT SET k u alice 30"), (Lines{"MULTI", "DEL k", "HSET k name alice age 30", "EXEC"}));
  EXPECT_EQ(Events("HIMPORT SET other u bob 25"), Lines{"hset other"});
  const std::string script = "EVAL \"return redis.pcall('HIMPORT', 'SET', 's', 'u', 'eve', 1)\" 0";
  Expect({{"HGETALL k", "[name, alice, age, 30]"}, {"TTL k", ":-1"}, {script, "+OK"}, {"HGET s name", "eve"}});
  EXPECT_EQ(ReplyTo(Client(script)), "-ERR no such fieldset");
  const size_t bytes = server.session.fieldsets->bytes;
  Do({"HIMPORT PREPARE v " + std::string(1000, 'f')});
  EXPECT_GT(server.session.fieldsets->bytes, bytes + 1000);
  Expect({{"HIMPORT DISCARD v", ":1"}, {"HIMPORT DISCARD v", ":0"}});
  EXPECT_EQ(server.session.fieldsets->bytes, bytes);
  Expect({{"HIMPORT DISCARDALL", ":1"},
          {"HIMPORT PREPARE u f", "+OK"},
          {"RESET", "+RESET"},
          {"HIMPORT DISCARDALL", ":0"}});
}

TEST_F(NewestCommands, XReadLimitsTheWholeReply) {
  Do({"XADD a 1 f v", "XADD a 2 f v", "XADD a 3 f v", "XADD b 1 f v", "XADD b 2 f v", "XADD c 1 f v"});
  Expect(
      {{"XREAD COUNT 2 MAXCOUNT 3 STREAMS a b c 0 0 0", "[[a, [[1-0, [f, v]], [2-0, [f, v]]]], [b, [[1-0, [f, v]]]]]"},
       {"XREAD MAXSIZE 1 STREAMS none a b 0 0 0", "[[a, [[1-0, [f, v]]]]]"},
       // The reply with one entry has 50 bytes.
       {"XREAD MAXSIZE 50 STREAMS a 0", "[[a, [[1-0, [f, v]]]]]"},
       {"XREAD MAXSIZE 51 STREAMS a 0", "[[a, [[1-0, [f, v]], [2-0, [f, v]]]]]"},
       {"EVAL \"return #redis.call('XREAD', 'MAXSIZE', 51, 'STREAMS', 'a', 0)[1][2]\" 0", ":2"},
       {"XREAD MAXCOUNT 0 STREAMS a 0", "-ERR MAXCOUNT must be a positive integer"},
       {"XREAD COUNT 2 MAXCOUNT 1 STREAMS a 0", "-ERR MAXCOUNT must be greater"}});
  Session& waiting = Client("XREAD MAXCOUNT 1 BLOCK 0 STREAMS a $");
  Do({"MULTI", "XADD a 4 f v", "XADD a 5 f v", "EXEC"});
  EXPECT_EQ(ReplyTo(waiting), "[[a, [[4-0, [f, v]]]]]");
}

TEST_F(NewestCommands, XReadGroupDeliversOnlyWhatFits) {
  Do({"XADD a 1 f v", "XADD a 2 f v", "XADD a 3 f v", "XADD b 1 f v", "XGROUP CREATE a g 0", "XGROUP CREATE b g 0"});
  Expect({{"XREADGROUP GROUP g c MAXCOUNT 2 STREAMS a b > >", "[[a, [[1-0, [f, v]], [2-0, [f, v]]]]]"},
          {"XPENDING b g - + 9", "[]"},
          {"XREADGROUP GROUP g c MAXSIZE 1 STREAMS a b 0 0", "[[a, [[1-0, [f, v]]]]]"},
          {"XREADGROUP GROUP g d MAXSIZE 1 CLAIM 0 STREAMS a b > >", "[[a, [[1-0, [f, v], :0, :2]]]]"},
          {"XPENDING a g - + 9", "[[1-0, d, :0, :3], [2-0, c, :0, :1]]"}});
}

TEST_F(NewestCommands, XXTellsAMissingKeyFromAnEmptyResult) {
  Do({"ZADD z 1 a", "SADD s a"});
  for (const char* range : {"ZRANGE {} 5 6", "ZREVRANGE {} 5 6", "ZRANGEBYSCORE {} 5 6", "ZREVRANGEBYSCORE {} 6 5",
                            "ZRANGEBYLEX {} [x [y", "ZREVRANGEBYLEX {} [y [x"}) {
    const auto of = [range](const char* key) {
      return std::string(range).replace(std::string_view(range).find('{'), 2, key);
    };
    Expect({{of("none"), "[]"}, {of("none") + " XX", "(nil)"}, {of("z") + " XX", "[]"}});
  }
  Expect({{"ZRANGESTORE d z 0 -1 XX", "-ERR syntax error"},
          {"SISMEMBER s a XX", ":1"},
          {"SISMEMBER s b XX", ":0"},
          {"SISMEMBER none a XX", ":-1"},
          {"SISMEMBER s a b", "-ERR wrong number of arguments for 'sismember' command"}});
}

TEST_F(NewestCommands, IncrExTakesNXAndXX) {
  EXPECT_EQ(Propagated("INCREX n XX"), Lines{});
  Expect({{"INCREX n XX", "[:0, :0]"},
          {"INCREX n NX BYINT 5", "[:5, :5]"},
          {"INCREX n NX EX 10", "[:5, :0]"},
          {"TTL n", ":-1"},
          {"INCREX n XX", "[:6, :1]"},
          {"INCREX n NX XX", "-ERR syntax error"}});
}

TEST_F(NewestCommands, MoveReplaces) {
  Do({"SELECT 1", "RPUSH k old", "EXPIRE k 100", "SELECT 0", "SET k new", "SET other v"});
  Expect({{"MOVE k 1", ":0"}, {"MOVE none 1 REPLACE", ":0"}, {"MOVE k 1 x", "-ERR wrong number of arguments"}});
  EXPECT_EQ(Propagated("MOVE k 1 REPLACE"), (Lines{"MULTI", "DEL k", "MOVE k 1", "EXEC"}));
  EXPECT_EQ(Propagated("MOVE other 1 REPLACE"), Lines{"MOVE other 1"});
  Expect({{"EXISTS k", ":0"}, {"SELECT 1", "+OK"}, {"GET k", "new"}, {"TTL k", ":-1"}});
}

TEST_F(NewestCommands, ExecChecksItsConditions) {
  Do({"SET version 1", "RPUSH list a"});
  const std::pair<std::string, std::string> cases[] = {{"IFEQ version 1", "[+OK]"},
                                                       {"IFEQ version 2", "(nil)"},
                                                       {"IFEQ none 1", "(nil)"},
                                                       {"IFNE version 1", "(nil)"},
                                                       {"IFNE none 1 IFNE version 2 NX none XX list", "[+OK]"},
                                                       {"NX list XX list", "(nil)"},
                                                       {"XX none", "(nil)"},
                                                       {"IFNE list a", "-EXECABORT"},
                                                       {"IFEQ version", "-EXECABORT"},
                                                       {"NX none other", "-EXECABORT"}};
  for (const auto& [conditions, reply] : cases) {
    Do({"DEL k", "MULTI", "SET k v"});
    Expect({{"EXEC " + conditions, reply}, {"EXISTS k", reply == "[+OK]" ? ":1" : ":0"}});
  }
  Do({"MULTI", "SET k 1", "SET k 2"});
  EXPECT_EQ(Propagated("EXEC XX list"), (Lines{"MULTI", "SET k 1", "SET k 2", "EXEC"}));
  Expect({{"COMMAND GETKEYS EXEC IFEQ a NX NX b", "[a, b]"}});
}

TEST_F(NewestCommands, ExecNeedsPermissionOnlyForItsConditions) {
  Do({"ACL SETUSER u on nopass +@all ~mine %W~secret db=1", "AUTH u any", "MULTI", "PING"});
  Expect({{"EXEC", "[+PONG]"}, {"MULTI", "+OK"}, {"EXEC NX mine", "-EXECABORT"}, {"SELECT 1", "+OK"}});
  Expect({{"MULTI", "+OK"}, {"EXEC NX mine", "[]"}, {"MULTI", "+OK"}, {"EXEC NX secret", "-EXECABORT"}});
}

TEST_F(NewestCommands, ConfigInfoDescribesOptions) {
  Expect(
      {{"CONFIG INFO TIMEOUT timeou?", "[[name, timeout, type, numeric, flags, [], range, [0, 2147483647]]]"},
       {"CONFIG INFO appendfs*", "[[name, appendfsync, type, enum, flags, [], values, [everysec, always, no]]]"},
       {"CONFIG INFO save dbfilename",
        "[[name, dbfilename, type, string, flags, [protected]], [name, save, type, special, flags, [multi-arg]]]"},
       {"CONFIG INFO slaveof",
        "[[name, slaveof, type, special, flags, [immutable, multi-arg, alias], alias, replicaof]]"},
       {"CONFIG INFO enable-debug-asser? none", "[]"},
       {"CONFIG INFO enable-debug-assert", "[[name, enable-debug-assert, type, bool, flags, [immutable, hidden]]]"}});
}

TEST_F(NewestCommands, AclDigestDependsOnlyOnTheRules) {
  const std::string initial = server("ACL DIGEST");
  Do({"ACL SETUSER a on +get", "ACL SETUSER b >secret"});
  const std::string both = server("ACL DIGEST");
  EXPECT_NE(both, initial);
  Do({"ACL DELUSER a b"});
  EXPECT_EQ(server("ACL DIGEST"), initial);
  Do({"ACL SETUSER b >secret", "ACL SETUSER a +get on"});
  EXPECT_EQ(server("ACL DIGEST"), both);
  Do({"ACL SETUSER b >another"});
  EXPECT_NE(server("ACL DIGEST"), both);
}

}  // namespace
}  // namespace tessera
