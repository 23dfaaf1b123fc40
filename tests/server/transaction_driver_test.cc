#include "tests/support/entry_node.h"

namespace tessera::proxy {
namespace {

class TransactionDriverTest : public EntryNodeTest {
 protected:
  static constexpr size_t kVerb = 2, kTime = 4, kWork = 6;

  static std::string Bulk(std::string_view text) { return fmt::format("${}\r\n{}\r\n", text.size(), text); }

  ScriptedShard::Command Expect(ScriptedShard& shard, std::string_view verb) {
    ScriptedShard::Command step = NextRequest(shard);
    step.resize(kWork + 1);
    EXPECT_EQ(step[kVerb], verb);
    return step;
  }
  ScriptedShard::Command Confirm(ScriptedShard& shard, std::string_view verb, std::string_view replies = "",
                                 int64_t time_ms = 1000) {
    ScriptedShard::Command step = Expect(shard, verb);
    const int anchor = &shard == &first ? 0 : 16383;
    shard.Reply(fmt::format("*3\r\n:{}\r\n:{}\r\n{}", anchor, time_ms, Bulk(replies)));
    return step;
  }
  void Answer(ScriptedShard& shard, std::string_view verb, std::string_view reply) {
    Expect(shard, verb);
    shard.Reply(reply);
  }
  void PrepareWrite() {
    Send("MSET a 1 b 2");
    EXPECT_TRUE(IsIdle(second));
    Confirm(first, "READ");
    Confirm(second, "PREPARE");
  }
  static std::string CopyBy(std::initializer_list<std::string_view> effect) {
    std::string items;
    transactions::AppendItem(items, transactions::Item::kEffect, 0, effect);
    return Bulk(items);
  }
};

TEST_F(TransactionDriverTest, CommitsAfterTheDecisionAndHoldsLaterRequests) {
  PrepareWrite();
  EXPECT_FALSE(Send("GET a"));
  EXPECT_TRUE(IsIdle(second));
  Confirm(first, "DECIDE", "+OK\r\n");
  EXPECT_EQ(Output(), "");
  Answer(second, "COMMIT", Bulk("+OK\r\n"));
  EXPECT_EQ(Output(), "+OK\r\n");
  EXPECT_TRUE(IsIdle(first) && first.HasGot(Directive::kForget));
  EXPECT_TRUE(Send("GET a"));
}

TEST_F(TransactionDriverTest, ReleasesAllLocksBeforeItTriesAgainOrFails) {
  Send("MSET a 1 b 2");
  for (const char* refusal : {"-TRYAGAIN migrating\r\n", "-OOM full\r\n"}) {
    Confirm(first, "READ");
    Answer(second, "PREPARE", refusal);
    Answer(first, "RELEASE", ":1\r\n");
    EXPECT_EQ(Output(), "");
    Answer(second, "RELEASE", ":1\r\n");
  }
  EXPECT_EQ(Output(), "-OOM full\r\n");
}

TEST_F(TransactionDriverTest, DoesNotQueueAgainAfterALongWaitForTheFirstLock) {
  server("CONFIG SET cluster-node-timeout 20 proxy-timeout 20");
  Send("MSET a 1 b 2");
  const int64_t until_us = MonotonicUs() + 30'000;
  server.loop.RunUntil([&] { return MonotonicUs() > until_us; });
  Confirm(first, "READ");
  Answer(second, "PREPARE", "-CLUSTERDOWN it has no lease\r\n");
  Answer(first, "RELEASE", ":1\r\n");
  Answer(second, "RELEASE", ":1\r\n");
  EXPECT_TRUE(Output().starts_with("-CLUSTERDOWN "));
}

TEST_F(TransactionDriverTest, DoesNotBlameAShortScriptForASlowShard) {
  Send("EVAL return{redis.call('GET','{b}other')} 2 a b");
  Confirm(first, "READ", CopyBy({"DEL", "b"}));
  Confirm(second, "READ", CopyBy({"DEL", "a"}));
  Answer(first, "READ", fmt::format("-{}\r\n", transactions::kKeepsOthersWaiting));
  Answer(first, "RELEASE", ":1\r\n");
  Answer(second, "RELEASE", ":1\r\n");
  EXPECT_EQ(Output(), "-CLUSTERDOWN The command was not executed: the script has waited too long for a shard\r\n");
}

TEST_F(TransactionDriverTest, AsksForADecisionWhoseReplyIsLost) {
  PrepareWrite();
  Expect(first, "DECIDE");
  first.EndStream(Frame::kClose);
  Answer(first, "RESOLVE", Bulk("+OK\r\n"));
  Answer(second, "COMMIT", Bulk("+OK\r\n"));
  EXPECT_EQ(Output(), "+OK\r\n");
}

TEST_F(TransactionDriverTest, ReportsAnUnknownOutcome) {
  PrepareWrite();
  Answer(first, "DECIDE", "-UNCOMMITTED\r\n");
  Answer(first, "RESOLVE", "-UNCOMMITTED\r\n");
  EXPECT_TRUE(Output().starts_with("-UNCOMMITTED "));
  EXPECT_TRUE(IsIdle(second) && second.HasGot(Directive::kAbandon));
}

TEST_F(TransactionDriverTest, ReportsALostReplyAfterTheDecision) {
  PrepareWrite();
  Confirm(first, "DECIDE", "+OK\r\n");
  Answer(second, "COMMIT", "$-1\r\n");
  EXPECT_TRUE(Output().starts_with("-APPLIED "));
}

TEST_F(TransactionDriverTest, SendsEachShardItsEffectsWithItsOwnTime) {
  Send("LMOVE b a LEFT RIGHT");
  Confirm(first, "READ", CopyBy({"RPUSH", "b", "job"}), 1000);
  Confirm(second, "READ", CopyBy({"DEL", "a"}), 9'000'000);
  const auto push = Confirm(second, "PREPARE"), pop = Confirm(first, "DECIDE");
  Answer(second, "COMMIT", Bulk(""));
  EXPECT_EQ(Bulk(push[kWork]), CopyBy({"RPUSH", "a", "job"}));
  EXPECT_EQ(Bulk(pop[kWork]), CopyBy({"LPOP", "b"}));
  EXPECT_EQ(push[kTime], "9000000");
  EXPECT_EQ(pop[kTime], "1000");
  EXPECT_EQ(Output(), Bulk("job"));
}

}  // namespace
}  // namespace tessera::proxy
