// What has no place in a conversation with the reference: clients that leave, slots that go, how much is kept. Options,
// messages and their order are compared with the reference in tests/compat/cases/tracking.txt.
#include "server/execution/tracking.h"

#include <gtest/gtest.h>

#include "cluster/base/slot.h"
#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

class TrackingServer : public CommandFixture {
 public:
  explicit TrackingServer(store::KeyspaceOptions options = {.hash_seed = 1, .arena_bytes_max = size_t{1} << 30})
      : CommandFixture(options), reader(clients.NextId()) {
    clients.Add(reader);
    reader.reply.set_version(3);
  }
  ~TrackingServer() override {
    tracking.Stop(reader);
    clients.Remove(reader);
  }
  Session reader;
};

constexpr std::string_view kAllInvalid = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

TEST(Tracking, ForgetsClientsThatLeave) {
  TrackingServer server;
  server(server.reader, "CLIENT TRACKING ON");
  server(server.reader, "GET a");
  EXPECT_EQ(server.tracking.keys(), 1u);
  server.tracking.Stop(server.reader);
  EXPECT_EQ(server.tracking.clients(), 0u);
  EXPECT_EQ(server.tracking.keys(), 0u);
  EXPECT_EQ(server("SET a 1"), "+OK");
  EXPECT_EQ(Drain(server.reader), "");
  server(server.reader, "CLIENT TRACKING ON BCAST");
  EXPECT_EQ(server("SET a 2"), "+OK");
  server.tracking.Stop(server.reader);
  server.tracking.EndOfTurn();
  EXPECT_EQ(Drain(server.reader), "");
  EXPECT_EQ(server.tracking.prefixes(), 0u);
}

TEST(Tracking, CountsKeysAndReaders) {
  TrackingServer server;
  Session other(server.clients.NextId());
  server.clients.Add(other);
  for (Session* session : {&server.reader, &other}) {
    server(*session, "CLIENT TRACKING ON");
    server(*session, "MGET a b a");
  }
  EXPECT_EQ(server.tracking.keys(), 2u);
  EXPECT_EQ(server.tracking.items(), 4u);
  server("SET a 1");
  EXPECT_EQ(server.tracking.keys(), 1u);
  EXPECT_EQ(server.tracking.items(), 2u);
  server.tracking.Stop(other);
  server.clients.Remove(other);
}

TEST(Tracking, TellsOnceOfManyKeysThatGoTogether) {
  store::KeyspaceOptions options{.cluster = true, .hash_seed = 1, .arena_bytes_max = size_t{1} << 30};
  options.slot_of = cluster::OrdinarySlotOf;
  TrackingServer server(options);
  server("SET {s}a 1");
  server("SET {s}b 1");
  server(server.reader, "CLIENT TRACKING ON");
  server(server.reader, "MGET {s}a {s}b");
  server.keyspace.db(0).DropSlot(cluster::OrdinarySlotOf("other"));
  EXPECT_EQ(Drain(server.reader), "");
  server.keyspace.db(0).DropSlot(cluster::OrdinarySlotOf("s"));
  EXPECT_EQ(Drain(server.reader), kAllInvalid);
  server.keyspace.FlushAll();
  EXPECT_EQ(Drain(server.reader), "") << "nothing was read since";
  server(server.reader, "GET {s}a");
  server.keyspace.FlushAll();
  EXPECT_EQ(Drain(server.reader), kAllInvalid);
}

TEST(Tracking, TrustsNobodyWithMoreKeysThanItMayKeep) {
  TrackingServer server;
  server("CONFIG SET tracking-table-max-keys 10");
  server(server.reader, "CLIENT TRACKING ON");
  for (int i = 0; i < 100; ++i) server(server.reader, "GET key" + std::to_string(i));
  EXPECT_EQ(server.tracking.keys(), 100u);
  server.tracking.EndOfTurn();
  EXPECT_EQ(server.tracking.keys(), 10u);
  const std::string told = Drain(server.reader);
  size_t messages = 0;
  for (size_t at = told.find("invalidate"); at != std::string::npos; at = told.find("invalidate", at + 1)) ++messages;
  EXPECT_EQ(messages, 90u);
  for (int i = 0; i < 5000; ++i) server(server.reader, "GET key" + std::to_string(i));
  server.tracking.EndOfTurn();
  EXPECT_EQ(server.tracking.keys(), 10u) << "pipelines must not outrun it";
}

TEST(Tracking, WhatFollowsCachingMayHaveToWait) {
  TrackingServer server;
  server(server.reader, "CLIENT TRACKING ON OPTIN");
  server(server.reader, "CLIENT CACHING YES");
  const std::string_view read[] = {"XREAD", "BLOCK", "0", "STREAMS", "s", "$"};
  EXPECT_EQ(server.dispatcher.Execute(server.reader, read, server.now_ms), Dispatcher::Outcome::kBlocked);
  server("XADD s * a 1");
  Drain(server.reader);
  server("XADD s * a 2");
  EXPECT_NE(Drain(server.reader).find("invalidate"), std::string::npos);
}

// Each has to be told of changes under its own prefixes only, however many there are.
TEST(Tracking, FindsTheirPrefixesAmongThousands) {
  TrackingServer server;
  Session other(server.clients.NextId());
  server.clients.Add(other);
  other.reply.set_version(3);
  for (int i = 0; i < 20'000; ++i)
    ASSERT_EQ(server(server.reader, "CLIENT TRACKING ON BCAST PREFIX user:" + std::to_string(i) + ":"), "+OK");
  EXPECT_EQ(server.tracking.prefixes(), 20'000u);
  EXPECT_EQ(server(server.reader, "CLIENT TRACKING ON BCAST PREFIX new PREFIX user:7:x"),
            "-ERR Prefix 'user:7:x' overlaps with an existing prefix 'user:7:'. Prefixes for a single client must not "
            "overlap.");
  EXPECT_EQ(
      server(server.reader, "CLIENT TRACKING ON BCAST PREFIX user:1"),
      "-ERR Prefix 'user:1' overlaps with an existing prefix 'user:10000:'. Prefixes for a single client must not "
      "overlap.");
  server(other, "CLIENT TRACKING ON BCAST PREFIX u PREFIX a PREFIX ab");
  server(other, "CLIENT TRACKING ON BCAST PREFIX u PREFIX user:77:b");
  server(other, "CLIENT TRACKING ON BCAST PREFIX user:77 PREFIX v");
  server("SET user:77:b 1");
  server("SET user 1");
  server("SET user: 1");
  server.tracking.EndOfTurn();
  EXPECT_EQ(Drain(server.reader), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$9\r\nuser:77:b\r\n");
  EXPECT_EQ(Drain(other), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$9\r\nuser:77:b\r\n");
  server.tracking.Stop(other);
  server.clients.Remove(other);
}

}  // namespace
}  // namespace tessera
