// Commands that Redis 7.2 does not know are propagated as commands that it knows, so that it can be our replica.
#include <gtest/gtest.h>

#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

using Commands = std::vector<std::string>;

class PropagatedCommands : public ::testing::Test {
 protected:
  // What the stream gets of the line.
  Commands Of(std::string_view line) {
    server.TakePropagated();
    reply = server(line);
    return server.TakePropagated();
  }
  void Do(std::initializer_list<std::string_view> lines) {
    for (std::string_view line : lines) server(line);
  }
  CommandFixture server;
  std::string reply;
};

TEST_F(PropagatedCommands, OfSetWithAConditionOnTheValue) {
  Do({"SET k v"});
  EXPECT_EQ(Of("SET k w IFEQ x"), Commands{});
  EXPECT_EQ(Of("SET k w IFEQ v"), Commands{"SET k w"});
  EXPECT_EQ(Of("SET k x IFNE v GET KEEPTTL"), Commands{"SET k x KEEPTTL"});
  EXPECT_EQ(Of("SET k y IFDNE 0000000000000000 PX 5"), Commands{"SET k y PXAT 1700000000005"});
}

TEST_F(PropagatedCommands, OfConditionalDeletion) {
  Do({"MSET a 1 b 1 c 1"});
  EXPECT_EQ(Of("DELEX a"), Commands{"DEL a"});
  EXPECT_EQ(Of("DELEX b IFEQ 2"), Commands{});
  EXPECT_EQ(Of("DELEX b IFEQ 1"), Commands{"DEL b"});
  EXPECT_EQ(Of("DELIFEQ c 2"), Commands{});
  EXPECT_EQ(Of("DELIFEQ c 1"), Commands{"DEL c"});
}

TEST_F(PropagatedCommands, OfMSetEx) {
  EXPECT_EQ(Of("MSETEX 2 a 1 b 2 NX"), Commands{"MSET a 1 b 2"});
  EXPECT_EQ(Of("MSETEX 2 a 1 b 2 NX"), Commands{});
  EXPECT_EQ(Of("MSETEX 1 a 1 EX 1"), Commands{"SET a 1 PXAT 1700000001000"});
  EXPECT_EQ(Of("MSETEX 2 a 3 b 4 KEEPTTL"), (Commands{"MULTI", "SET a 3 KEEPTTL", "SET b 4 KEEPTTL", "EXEC"}));
}

TEST_F(PropagatedCommands, OfACounterWithBounds) {
  EXPECT_EQ(Of("INCREX k BYINT 5 UBOUND 3"), Commands{});
  EXPECT_EQ(Of("INCREX k BYINT 5 UBOUND 3 SATURATE PX 5"), Commands{"SET k 3 PXAT 1700000000005"});
  EXPECT_EQ(Of("INCREX k BYFLOAT 0.5"), Commands{"SET k 3.5 KEEPTTL"});
  EXPECT_EQ(Of("INCREX k BYFLOAT 0.5 PERSIST"), Commands{"SET k 4"});
  EXPECT_EQ(Of("INCREX k EXAT 1"), Commands{"DEL k"});
}

// Results that 7.2 cannot compute are propagated explicitly.
TEST_F(PropagatedCommands, OfWhatIsCombinedAndStored) {
  Do({"SET a ab", "SET b a", "ZADD y 5 m 6 n", "ZADD z 7 m", "GEOADD g 14 38 Palermo"});
  EXPECT_EQ(Of("BITOP AND d a b"), Commands{"BITOP AND d a b"});
  EXPECT_EQ(Of("BITOP ONE d a"), Commands{"SET d ab"});
  EXPECT_EQ(Of("BITOP ONE d none none"), Commands{"DEL d"});
  EXPECT_EQ(Of("BITOP ONE d none none"), Commands{});
  EXPECT_EQ(Of("ZUNIONSTORE o 2 y z AGGREGATE COUNT"), Commands{"ZADD o 1 n 2 m"});
  EXPECT_EQ(Of("ZINTERSTORE o 2 y z WEIGHTS 1 0.5 AGGREGATE COUNT"),
            (Commands{"MULTI", "DEL o", "ZADD o 1.5 m", "EXEC"}));
  EXPECT_EQ(Of("ZINTERSTORE o 2 y none AGGREGATE COUNT"), Commands{"DEL o"});
  EXPECT_EQ(Of("GEOSEARCHSTORE o g BYPOLYGON 3 12 36 16 36 14 40"), Commands{"ZADD o 3479107959090919 Palermo"});
}

TEST_F(PropagatedCommands, OfFieldsSetWithALife) {
  EXPECT_EQ(Of("HSETEX h FNX FIELDS 2 a 1 b 2"), Commands{"HSET h a 1 b 2"});
  EXPECT_EQ(Of("HSETEX h PX 5 FIELDS 1 a 2"),
            (Commands{"MULTI", "HSET h a 2", "HPEXPIREAT h 1700000000005 FIELDS 1 a", "EXEC"}));
  // HSET ends the life of a field.
  EXPECT_EQ(Of("HSETEX h KEEPTTL FIELDS 2 a 3 b 4"),
            (Commands{"MULTI", "HSET h a 3 b 4", "HPEXPIREAT h 1700000000005 FIELDS 1 a", "EXEC"}));
  EXPECT_EQ(Of("HSETEX h EX 0 FIELDS 2 a 3 c 4"), Commands{"HDEL h a c"});
  EXPECT_EQ(Of("HSETEX h FXX FIELDS 1 c 4"), Commands{});
}

TEST_F(PropagatedCommands, OfFieldsReadAndChanged) {
  Do({"HSET h a 1 b 2 c 3"});
  EXPECT_EQ(Of("HGETEX h FIELDS 1 a"), Commands{});
  EXPECT_EQ(Of("HGETEX h EX 1 FIELDS 2 a x"), Commands{"HPEXPIREAT h 1700000001000 FIELDS 1 a"});
  EXPECT_EQ(Of("HGETEX h PERSIST FIELDS 2 a b"), Commands{"HPERSIST h FIELDS 1 a"});
  EXPECT_EQ(Of("HGETEX h PERSIST FIELDS 2 a b"), Commands{});
  EXPECT_EQ(Of("HGETEX h PXAT 1 FIELDS 2 a x"), Commands{"HDEL h a"});
  EXPECT_EQ(Of("HGETDEL h FIELDS 2 b x"), Commands{"HDEL h b"});
  EXPECT_EQ(Of("HGETDEL h FIELDS 1 x"), Commands{});
}

class PropagatedStreamCommands : public PropagatedCommands {
 protected:
  // Entries 1-0 to 6-0; the group has read five of them and acknowledged 2-0 and 4-0.
  PropagatedStreamCommands() {
    for (int id = 1; id <= 6; ++id) server("XADD s " + std::to_string(id) + "-0 a 1");
    Do({"XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 5 STREAMS s >", "XACK s g 2-0 4-0"});
  }
};

TEST_F(PropagatedStreamCommands, OfDeletionWithReferences) {
  EXPECT_EQ(Of("XDELEX s IDS 2 1-0 9-0"), Commands{"XDEL s 1-0"});
  EXPECT_EQ(Of("XDELEX s DELREF IDS 1 1-0"), Commands{"XACK s g 1-0"});  // the entry is gone already
  EXPECT_EQ(Of("XDELEX s ACKED IDS 2 2-0 3-0"), Commands{"XDEL s 2-0"});
  EXPECT_EQ(Of("XACKDEL s g IDS 2 3-0 4-0"), (Commands{"MULTI", "XACK s g 3-0", "XDEL s 3-0", "EXEC"}));
  EXPECT_EQ(Of("XACKDEL s g IDS 1 3-0"), Commands{});
}

TEST_F(PropagatedStreamCommands, OfTrimmingWithReferences) {
  EXPECT_EQ(Of("XTRIM s MAXLEN 5 KEEPREF"), Commands{"XTRIM s MAXLEN = 5"});
  EXPECT_EQ(Of("XTRIM s MINID ~ 4 DELREF"), (Commands{"MULTI", "XTRIM s MAXLEN = 3", "XACK s g 3-0", "EXEC"}));
  EXPECT_EQ(Of("XTRIM s MAXLEN 0 ACKED"), Commands{"XDEL s 4-0"});
  EXPECT_EQ(Of("XTRIM s MAXLEN 0 ACKED"), Commands{});
}

TEST_F(PropagatedStreamCommands, OfAddingWithReferences) {
  EXPECT_EQ(Of("XADD s KEEPREF 7-0 a 1"), Commands{"XADD s 7-0 a 1"});
  EXPECT_EQ(Of("XADD s NOMKSTREAM MAXLEN 6 DELREF 8-* a 1"),
            (Commands{"MULTI", "XADD s MAXLEN = 6 8-0 a 1", "XACK s g 1-0", "EXEC"}));
  EXPECT_EQ(Of("XADD s MAXLEN 0 ACKED 9-0 a 1"), (Commands{"MULTI", "XADD s 9-0 a 1", "XDEL s 4-0", "EXEC"}));
  EXPECT_EQ(Of("XADD s MAXLEN ~ 100 10-0 a 1"), Commands{"XADD s MAXLEN = 7 10-0 a 1"});
}

TEST_F(PropagatedStreamCommands, OfMessagesThatMayComeAgain) {
  EXPECT_EQ(Of("XADD s IDMP p m * a 1"),
            (Commands{"MULTI", "XADD s 1700000000000-0 a 1", "XIDMPRECORD s p m 1700000000000-0", "EXEC"}));
  EXPECT_EQ(Of("XADD s IDMP p m * a 1"), Commands{});
  EXPECT_EQ(reply, "\"1700000000000-0\"");
  EXPECT_EQ(Of("XCFGSET s IDMP-MAXSIZE 100"), Commands{}) << "nothing changes";
  EXPECT_EQ(Of("XCFGSET s IDMP-MAXSIZE 7"), Commands{"XCFGSET s IDMP-MAXSIZE 7"});
}

// To 7.2 what nobody has is with a consumer without a name.
TEST_F(PropagatedStreamCommands, OfDeliveriesGivenBackAndClaimed) {
  EXPECT_EQ(Of("XNACK s g SILENT IDS 2 1-0 9-0"),
            Commands{"XCLAIM s g  0 1-0 TIME 0 RETRYCOUNT 0 FORCE JUSTID LASTID 5-0"});
  EXPECT_EQ(reply, ":1");
  EXPECT_EQ(Of("XREADGROUP GROUP g d CLAIM 1 STREAMS s >"),
            (Commands{"MULTI", "XCLAIM s g d 0 1-0 TIME 1700000000000 RETRYCOUNT 1 FORCE JUSTID LASTID 5-0",
                      "XCLAIM s g d 0 6-0 TIME 1700000000000 RETRYCOUNT 1 FORCE JUSTID LASTID 6-0",
                      "XGROUP SETID s g 6-0 ENTRIESREAD 6", "EXEC"}));
}

// A primary or log of the newer kind says it in its own words, and repeats an option where its client did.
class NewerPrimary : public PropagatedCommands {
 protected:
  std::string Hear(std::string_view line) {
    const auto words = protocol::SplitArgs(line);
    const std::vector<std::string_view> argv(words->begin(), words->end());
    return server.dispatcher.Replay(primary, argv, server.now_ms).text();
  }
  Session primary{77, SessionKind::kPrimary};
};

TEST_F(NewerPrimary, IsUnderstood) {
  for (const char* line : {"MSETEX 2 a 1 b 2 EX 1 PXAT 1800000000000", "SET a 2 IFEQ 1",
                           "HSETEX h EX 1 PXAT 99999999999999999 FIELDS 1 f v", "HGETDEL h FIELDS 1 none",
                           "XADD s ACKED MAXLEN = 3 1-0 a 1", "XADD s IDMP p i 2-0 a 1", "XADD s IDMP p i * a 1",
                           "XADD s IDMPAUTO p * a 1", "XDELEX s DELREF IDS 2 1-0 2-0", "DELIFEQ b 2"})
    EXPECT_EQ(Hear(line), "") << line;
  EXPECT_EQ(server("MGET a b"), "[\"2\", (nil)]");
  EXPECT_EQ(server("HPEXPIRETIME h FIELDS 1 f"), "[:70368744177663]");
  EXPECT_EQ(server("XLEN s"), ":0");
}

TEST_F(NewerPrimary, TellsOfDeliveriesThatNobodyHas) {
  Do({"XADD s 1-0 a 1", "XADD s 2-0 a 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"});
  EXPECT_EQ(Hear("XCLAIM s g \"\" 0 1-0 TIME 0 RETRYCOUNT 0 FORCE JUSTID LASTID 2-0"), "");
  EXPECT_EQ(Hear("XCLAIM s g \"\" 0 2-0 TIME 0 RETRYCOUNT 3 FORCE JUSTID LASTID 2-0"), "");
  EXPECT_EQ(server("XPENDING s g"), "[:2, \"1-0\", \"2-0\", []]");
  EXPECT_EQ(server("XPENDING s g - + 10"), "[[\"1-0\", \"\", :-1, :0], [\"2-0\", \"\", :-1, :3]]");
  EXPECT_EQ(server("XGROUP CREATECONSUMER s g d"), ":1");
  EXPECT_EQ(server.Execute(server.session, {"XINFO", "CONSUMERS", "s", "g"}).elements.size(), 2u);
}

}  // namespace
}  // namespace tessera
