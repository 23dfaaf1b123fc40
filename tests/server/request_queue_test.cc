#include "tests/support/entry_node.h"

namespace tessera::proxy {
namespace {

using RequestQueueTest = EntryNodeTest;

TEST_F(RequestQueueTest, RepliesKeepTheOrderOfTheRequests) {
  for (const char* request : {"GET b", "PING", "GET a"}) EXPECT_TRUE(Send(request));
  ASSERT_EQ(NextLine(first), "GET b");
  ASSERT_EQ(NextLine(second), "GET a");
  second.Reply("+a\r\n");
  EXPECT_EQ(Output(), "");
  first.Reply("+b\r\n");
  EXPECT_EQ(Output(), "+b\r\n+PONG\r\n+a\r\n");
  EXPECT_EQ(client->queue().bytes(), 0u);
}

TEST_F(RequestQueueTest, NoRequestOvertakesARedirectedOne) {
  Send("SET b 1");
  Send("SET b 2");
  ASSERT_EQ(NextLine(first), "SET b 1");
  ASSERT_EQ(NextLine(first), "SET b 2");
  first.Reply("-ASK 3300 " + second.id + "\r\n");
  EXPECT_TRUE(IsIdle(second));
  first.Reply("-SKIPPED\r\n");
  ASSERT_EQ(NextLine(second), "SET b 1");
  EXPECT_TRUE(second.HasGot(Directive::kAsking));
  EXPECT_TRUE(IsIdle(first));
  second.Reply("+OK\r\n");
  EXPECT_EQ(NextLine(first), "SET b 2");
  EXPECT_TRUE(first.HasGot(Directive::kResume));
}

TEST_F(RequestQueueTest, LaterRequestsWaitWhileOneIsRepeatedAcrossShards) {
  for (const char* request : {"MGET b c", "GET c", "PING", "GET a"}) EXPECT_TRUE(Send(request));
  ASSERT_EQ(NextLine(first), "MGET b c");
  ASSERT_EQ(NextLine(first), "GET c");
  first.Reply("-CROSSSHARD\r\n-SKIPPED\r\n");
  ASSERT_TRUE(NextLine(first).starts_with("CLUSTER TXN READLAST"));
  EXPECT_TRUE(IsIdle(first) && IsIdle(second));
  first.Reply("-ERR failed\r\n");
  ASSERT_TRUE(NextLine(first).starts_with("CLUSTER TXN RELEASE"));
  first.Reply(":1\r\n");
  ASSERT_EQ(NextLine(first), "GET c");
  first.Reply("+c\r\n");
  ASSERT_EQ(NextLine(second), "GET a");
  second.Reply("+a\r\n");
  EXPECT_EQ(Output(), "-ERR failed\r\n+c\r\n+PONG\r\n+a\r\n");
  EXPECT_EQ(client->queue().bytes(), 0u);
}

TEST_F(RequestQueueTest, ABrokenLinkRepeatsAReadButNoWrite) {
  Send("INCR b");
  Send("GET c");
  ASSERT_EQ(NextLine(first), "INCR b");
  ASSERT_EQ(NextLine(first), "GET c");
  first.EndStream(Frame::kClose);
  EXPECT_TRUE(Output().starts_with("-UNCOMMITTED "));
  EXPECT_EQ(NextLine(first), "GET c");
}

TEST_F(RequestQueueTest, AReadIsNotRepeatedAfterALaterWriteToItsSlot) {
  Send("GET b");
  Send("INCR b");
  ASSERT_EQ(NextLine(first), "GET b");
  ASSERT_EQ(NextLine(first), "INCR b");
  first.EndStream(Frame::kClose);
  EXPECT_TRUE(Output().starts_with("-CLUSTERDOWN "));
  EXPECT_TRUE(IsIdle(first));
}

TEST_F(RequestQueueTest, AWriteIsRepeatedIfItIsKnownNotToHaveRun) {
  Send("INCR b");
  ASSERT_EQ(NextLine(first), "INCR b");
  first.EndStream(Frame::kGoodbye);
  ASSERT_EQ(NextLine(first), "INCR b");
  first.Reply("-LOADING\r\n");
  ASSERT_EQ(NextLine(first), "INCR b");
  first.Reply(":1\r\n");
  EXPECT_EQ(Output(), ":1\r\n");
}

TEST_F(RequestQueueTest, AnErrorOfAScriptIsNoRefusal) {
  Send("FCALL f 1 b");
  ASSERT_EQ(NextLine(first), "FCALL f 1 b");
  first.Reply("@-LOADING\r\n");
  EXPECT_EQ(Output(), "-LOADING\r\n");
}

TEST_F(RequestQueueTest, ARefusalBecomesAnErrorAfterTheTimeout) {
  server.options.mutable_config().proxy_timeout_ms = 0;
  Send("INCR b");
  ASSERT_EQ(NextLine(first), "INCR b");
  first.Reply("-CLUSTERDOWN no primary\r\n");
  EXPECT_EQ(Output(), "-CLUSTERDOWN The command was not executed: no primary\r\n");
}

}  // namespace
}  // namespace tessera::proxy
