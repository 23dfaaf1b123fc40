#include "server/durability/aof_feed.h"

#include <gtest/gtest.h>

#include <future>

#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "tests/support/faulty_file_system.h"
#include "tests/support/memory_file_system.h"

namespace tessera {
namespace {

// With appendfsync always, the loop waits briefly for a running sync. It must not depend on the sync's end.
TEST(AofFeed, KeepsServingAndHoldsRepliesWhileASyncHangs) {
  persistence::MemoryFileSystem disk;
  persistence::FaultyFileSystem files(disk);
  auto log = persistence::AofLog::Open(files, {});
  ASSERT_TRUE(log.ok());
  ASSERT_TRUE(log->StartAppending("", persistence::AofBaseFormat::kCommands).ok());
  config::Config config;
  config.appendfsync = config::AppendFsync::kAlways;
  EventLoop loop;
  ReplicationStream stream;
  Clients clients;
  Blocking blocking;
  ReplyBarrier barrier(stream, clients, blocking);
  const auto is_held = [&](StreamPosition position) { return barrier.Required({.shown = position}) != 0; };
  AofFeed feed(loop, config, barrier);
  feed.Use(&*log);
  loop.AtEndOfTurn([&] {
    if (feed.Write(0)) feed.SyncIfDue(0, false);
    feed.EndOfTurn();
  });
  std::promise<void> disk_returns;
  files.before_sync = [returned = disk_returns.get_future().share()] { returned.wait(); };

  for (const std::string_view write : {"first", "second"}) {
    bool served = false;
    auto request = loop.After(5, [&] {
      stream.FeedLog(write);
      feed.Add(write);
      served = true;
    });
    loop.RunUntil([&] { return served; });
    EXPECT_TRUE(feed.sync_in_flight());
    EXPECT_TRUE(is_held(1));
    EXPECT_EQ(feed.synced(), 0u);
  }

  // The second write came after the first sync had started, so it needs another.
  Session waiter(clients.NextId());
  clients.Add(waiter);
  blocking.Block(waiter, BlockKind::kWaitAof, 0, [](Session&, WakeReason) {});
  std::vector<uint64_t> synced;
  barrier.AddWaiter(waiter, [&] {
    synced.push_back(feed.synced());
    EXPECT_FALSE(is_held(feed.synced()));
    EXPECT_TRUE(is_held(feed.synced() + 1));
    return feed.synced() == feed.fed();
  });
  disk_returns.set_value();
  loop.RunUntil([&] { return !waiter.is_blocked(); });
  EXPECT_EQ(synced, (std::vector<uint64_t>{5, 11}));
  disk.Crash(persistence::CrashKeeps::kOnlySynced);
  EXPECT_EQ(disk.Contents(persistence::AofPaths().Part(log->manifest().increments.back().name)), "firstsecond");
}

}  // namespace
}  // namespace tessera
