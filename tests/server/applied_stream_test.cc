#include "server/replication/applied_stream.h"

#include <gtest/gtest.h>

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/slot.h"
#include "protocol/request_writer.h"
#include "server/durability/missing_database.h"
#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

std::string Frame(std::string_view line) {
  std::string out;
  const auto words = protocol::SplitArgs(line);
  protocol::AppendCommand(std::vector<std::string_view>(words->begin(), words->end()), &out);
  return out;
}

// A replica applies its primary's commands and forwards them.
class AppliedStreamTest : public ::testing::Test, private StreamSink {
 protected:
  AppliedStreamTest() {
    server.stream.RemoveSink(server.sink());
    server.stream.AddSink(*this);
    server.stream.set_following(true);
  }
  ~AppliedStreamTest() override { server.stream.RemoveSink(*this); }

  std::string Say(std::string_view line) {
    const auto words = protocol::SplitArgs(line);
    const std::vector<std::string_view> command(words->begin(), words->end());
    return applied.Apply(primary, command, Frame(line), CommandFixture::kStartMs).text();
  }
  void SendAll(std::initializer_list<std::string_view> lines) {
    for (std::string_view line : lines) EXPECT_EQ(Say(line), "") << line;
  }
  static std::string Frames(std::initializer_list<std::string_view> lines) {
    std::string out;
    for (std::string_view line : lines) out += Frame(line);
    return out;
  }

  CommandFixture server;
  Session primary{77, SessionKind::kPrimary};
  AppliedStream applied{server.keyspace, server.services.dispatcher, server.services.stats, server.stream};
  std::string replicas, log;  // what reached them

 private:
  void OnStream(std::string_view bytes, int64_t) override {
    replicas += bytes;
    log += bytes;
  }
  void OnControl(std::string_view bytes, int64_t) override { replicas += bytes; }
  void OnLocal(std::string_view bytes) override { log += bytes; }
};

TEST_F(AppliedStreamTest, WhatFailsHereGoesToReplicasAndNotIntoTheLog) {
  const std::initializer_list<std::string_view> said = {"SET a 1",          "NONE b 2",         "SET a",  "LPUSH a x",
                                                        "SET a 2 NOSUCH 1", "REPLICAOF no one", "SET c 3"};
  SendAll(said);
  EXPECT_EQ(replicas, Frames(said));
  EXPECT_EQ(log, Frames({"SET a 1", "SET c 3"}));
  EXPECT_EQ(server.stream.offset(), static_cast<int64_t>(replicas.size()));
  EXPECT_EQ(server.stats.unexpected_error_replies, 5u);
  EXPECT_EQ(server.stats.total_error_replies, 5u);
  EXPECT_EQ(server.stats.errors.find("WRONGTYPE")->second, 1u);
  EXPECT_EQ(server("GET a"), "\"1\"");
}

TEST_F(AppliedStreamTest, OfATransactionTheLogGetsWhatSucceeded) {
  const std::initializer_list<std::string_view> said = {"MULTI", "SET a 1", "NONE b 2", "LPUSH a x", "SET c 3", "EXEC"};
  for (std::string_view line : said) {
    EXPECT_EQ(replicas, "") << "not before its end";
    SendAll({line});
  }
  EXPECT_EQ(replicas, Frames(said));
  EXPECT_EQ(log, Frames({"MULTI", "SET a 1", "SET c 3", "EXEC"}));
  EXPECT_EQ(server.stats.unexpected_error_replies, 2u);
  EXPECT_EQ(server("MGET a c"), R"(["1", "3"])");

  replicas.clear();
  log.clear();
  SendAll({"MULTI", "NONE b 2", "EXEC"});
  EXPECT_EQ(replicas, Frames({"MULTI", "NONE b 2", "EXEC"}));
  EXPECT_EQ(log, "");
  SendAll({"MULTI", "SET a 5", "EXEC", "PUBLISH channel text"});
  EXPECT_EQ(log, Frames({"MULTI", "SET a 5", "EXEC"}));
}

TEST_F(AppliedStreamTest, StopsBeforeWhatIsMeantForADatabaseThatIsNotHere) {
  SendAll({"SELECT 3", "SET a 1"});
  const std::string before = replicas;
  for (std::string_view line : {"SELECT 16", "MOVE a 20", "COPY a b DB 99 REPLACE", "SWAPDB 3 16", "SWAPDB 16 0"}) {
    EXPECT_NE(Say(line).find("does not exist here"), std::string::npos) << line;
    EXPECT_EQ(replicas, before) << line;
  }
  SendAll({"MULTI", "SET a 2"});
  EXPECT_NE(Say("SELECT 16"), "");
  EXPECT_EQ(replicas, before);
  EXPECT_EQ(server.stream.selected_db(), 3);
  EXPECT_EQ(server("SELECT 3"), "+OK");
  EXPECT_EQ(server("GET a"), "\"1\"");
}

TEST(MissingDatabase, IsFoundWhereACommandNamesOne) {
  const auto missing = [](std::initializer_list<std::string_view> command) {
    return MissingDatabase(std::vector<std::string_view>(command), 16).has_value();
  };
  EXPECT_TRUE(missing({"select", "16"}));
  EXPECT_FALSE(missing({"select", "15"}));
  EXPECT_TRUE(missing({"copy", "a", "b", "replace", "db", "16"}));
  EXPECT_FALSE(missing({"copy", "db", "16", "replace"}));
  EXPECT_FALSE(missing({"set", "db", "16"}));
  EXPECT_FALSE(missing({"select", "x"}));
}

TEST_F(AppliedStreamTest, UnderstandsMessagesThatCameFromKnownProducers) {
  SendAll({"SELECT 0", "XADD s NOMKSTREAM IDMP IDMPAUTO maxlen 1-1 f v",  // a producer and a message may have any name
           "XADD s IDMP p m 1-1 f v", "XADD s MAXLEN = 100 IDMPAUTO p 2-1 IDMP v", "XADD s IDMP p m * f v",
           "XIDMPRECORD s p m 1-1", "XCFGSET s IDMP-DURATION 50"});
  EXPECT_EQ(server("XRANGE s - +"), R"([["1-1", ["f", "v"]], ["2-1", ["IDMP", "v"]]])")
      << "what came twice is there once";
  SendAll({"MULTI", "XADD s IDMP p m * f v", "XADD s 3-1 f v", "EXEC"});
  EXPECT_EQ(server("XLEN s"), ":3");
}

TEST_F(AppliedStreamTest, TakesWhatPrimariesSayOfSlotsOnTheirWay) {
  SendAll({"SELECT 0", "CLUSTER SYNCSLOTS ACK", "CLUSTER SYNCSLOTS CONF SLOT-INFO 8943:2:0", "SET k v"});
  EXPECT_EQ(server.services.stats.unexpected_error_replies, 0u);
  EXPECT_EQ(server("GET k"), "\"v\"");
}

// A single server may follow a node of a cluster too.
class TrimSlots : public ::testing::TestWithParam<bool> {};
INSTANTIATE_TEST_SUITE_P(InClusterOrNot, TrimSlots, ::testing::Bool());

TEST_P(TrimSlots, EmptiesWhatAPrimaryHasGivenAway) {
  CommandFixture server({.databases = 1,
                         .cluster = GetParam(),
                         .hash_seed = 1,
                         .slot_of = cluster::OrdinarySlotOf,
                         .arena_bytes_max = size_t{1} << 30});
  AppliedStream applied(server.keyspace, server.services.dispatcher, server.services.stats, server.stream);
  Session primary{77, SessionKind::kPrimary};
  const auto say = [&](std::vector<std::string_view> command) {
    std::string raw;
    protocol::AppendCommand(command, &raw);
    EXPECT_EQ(applied.Apply(primary, command, raw, CommandFixture::kStartMs), "");
  };
  say({"SET", "{a}1", "v"});  // slot 15495
  say({"SET", "{b}1", "v"});  // slot 3300
  say({"TRIMSLOTS", "RANGES", "2", "0", "3299", "15000", "16383"});
  EXPECT_EQ(server.keyspace.db(0).size(), 1u);
  say({"TRIMSLOTS", "RANGES", "1", "3300", "3300"});
  EXPECT_EQ(server.keyspace.db(0).size(), 0u);
  EXPECT_EQ(server.services.stats.unexpected_error_replies, 0u);
  EXPECT_TRUE(server("TRIMSLOTS RANGES 1 0 16383").starts_with("-ERR"));
}

}  // namespace
}  // namespace tessera
