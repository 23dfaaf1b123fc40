#include "server/durability/aof_feed.h"

#include <gtest/gtest.h>

#include <future>
#include <thread>

#include "persistence/aof/aof_log.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "tests/support/faulty_file_system.h"
#include "tests/support/memory_file_system.h"

namespace tessera {
namespace {

class AofFeedTest : public ::testing::Test {
 protected:
  void Start(config::AppendFsync policy) {
    auto log = persistence::AofLog::Open(files, {});
    auto increment = log->StartAppending("", persistence::AofBaseFormat::kCommands);
    path = persistence::AofPaths().Part(log->manifest().increments.back().name);
    config.appendfsync = policy;
    feed.Open(std::move(*increment));
    loop.AtEndOfTurn([this] {
      if (feed.Write(AofFeed::Caller::kEndOfIteration)) feed.SyncIfDue(false);
      feed.EndOfTurn();
    });
  }
  void Write(std::string_view bytes) {
    stream.FeedLog(bytes);
    feed.Add(bytes);
  }
  bool is_held(StreamPosition position) const { return barrier.Required({position, position}) != 0; }

  persistence::MemoryFileSystem disk;
  persistence::FaultyFileSystem files{disk};
  std::string path;
  config::Config config;
  EventLoop loop;
  ReplicationStream stream;
  Clients clients;
  Blocking blocking;
  ReplyBarrier barrier{stream, clients, blocking};
  std::vector<std::thread::id> loop_threads;
  Standby standby{loop, [this] { loop_threads.push_back(std::this_thread::get_id()); }};
  AofFeed feed{loop, standby, config, barrier};
};

TEST_F(AofFeedTest, AnotherThreadRunsTheLoopWhileAWriteHangs) {
  Start(config::AppendFsync::kEverySec);
  std::promise<void> disk_returns;
  files.before_write = [returned = disk_returns.get_future().share()] { returned.wait(); };
  Write("first");
  loop.Post([] {});
  bool served = false;
  loop.AddBackgroundWork([&] {
    if (!standby.serving() || std::exchange(served, true)) return false;
    EXPECT_TRUE(feed.delays_writes());
    EXPECT_TRUE(is_held(1));
    EXPECT_EQ(barrier.Required({.shown = 1}), 0) << "a reader does not wait";
    Write("second");
    disk_returns.set_value();
    return false;
  });
  loop.RunUntil([&] { return feed.buffered() == 0; });
  EXPECT_EQ(disk.Contents(path), "firstsecond");
  EXPECT_FALSE(feed.delays_writes() || is_held(stream.position()));
  ASSERT_GE(loop_threads.size(), 2U);
  EXPECT_NE(loop_threads.front(), std::this_thread::get_id());
  EXPECT_EQ(loop_threads.back(), std::this_thread::get_id());
}

// With appendfsync always, the loop waits briefly for a running sync. It must not depend on the sync's end.
TEST_F(AofFeedTest, KeepsServingAndHoldsRepliesWhileASyncHangs) {
  Start(config::AppendFsync::kAlways);
  std::promise<void> disk_returns;
  files.before_sync = [returned = disk_returns.get_future().share()] { returned.wait(); };

  for (const std::string_view write : {"first", "second"}) {
    bool served = false;
    auto request = loop.After(5, [&] {
      Write(write);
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
  EXPECT_EQ(disk.Contents(path), "firstsecond");
}

}  // namespace
}  // namespace tessera
