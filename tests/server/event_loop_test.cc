#include "server/net/event_loop.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <thread>

#include "server/base/clock.h"
#include "server/net/resolver.h"

namespace tessera {
namespace {

// A lost one would be found when the loop has slept its longest, a tenth of a second later.
TEST(EventLoop, SLOW_TasksOfOtherThreadsWakeIt) {
  EventLoop loop;
  constexpr int kTasks = 200;
  int done = 0;
  const int64_t begin_us = MonotonicUs();
  std::thread other([&] {
    for (int i = 0; i < kTasks; ++i) {
      std::atomic<bool> ran = false;
      loop.Post([&] {
        ++done;
        ran = true;
        ran.notify_one();
      });
      ran.wait(false);
    }
  });
  loop.RunUntil([&] { return done == kTasks; });
  other.join();
  EXPECT_LT(MonotonicUs() - begin_us, kTasks * 50'000);
}

// More than one turn takes; the next one must not sleep before it goes on.
TEST(EventLoop, SLOW_ManyHandlersOfAsioDoNotWait) {
  EventLoop loop;
  constexpr int kHandlers = 5000;
  int done = 0;
  for (int i = 0; i < kHandlers; ++i) boost::asio::post(loop.io(), [&] { ++done; });
  const int64_t begin_us = MonotonicUs();
  loop.RunUntil([&] { return done == kHandlers; });
  EXPECT_LT(MonotonicUs() - begin_us, 1'000'000);
}

TEST(EventLoop, RunsPeriodicTasksOfBothReactorsByOneBeat) {
  EventLoop loop;
  int often = 0, rarely = 0, urgent = 0;
  loop.Every(100, [&] { ++often; });
  loop.Every(200, [&] { ++rarely; });
  loop.urgent().Every(100, [&] { ++urgent; });
  loop.RunUntil([&] { return rarely == 1; });
  EXPECT_GE(often, 1);
  EXPECT_LE(often, 2);
  EXPECT_EQ(urgent, often);

  // During a long command only the urgent tasks run. The others run right after it.
  const int before = often;
  while (urgent == before) {
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
    loop.ServeUrgent();
  }
  EXPECT_EQ(often, before);
  int turns = 0;
  loop.RunUntil([&] { return turns++ == 1; });
  EXPECT_EQ(often, before + 1);
}

TEST(EventLoop, WaitsBeforeSleepingOnlyIfThereIsNothingToDo) {
  EventLoop loop;
  int waits = 0, done = 0;
  loop.BeforeSleeping([&] {
    ++waits;
    loop.Post([&] { ++done; });
  });
  loop.Post([&] { ++done; });
  loop.RunUntil([&] { return done == 1; });
  EXPECT_EQ(waits, 0);
  loop.RunUntil([&] { return done == 2; });
  EXPECT_EQ(waits, 1);
}

TEST(EventLoop, TellsThatTheWallClockWasSet) {
  EventLoop loop;
  Now clock{.unix_ms = 1'700'000'000'000, .mono_us = 1'000'000};
  std::vector<int64_t> told;
  loop.UseClock([&] { return clock; });
  loop.OnClockSet([&](int64_t forward_ms) { told.push_back(forward_ms); });
  const auto turn = [&](int64_t wall_ms, int64_t steady_ms) {
    clock.unix_ms += wall_ms;
    clock.mono_us += steady_ms * 1000;
    bool done = false;
    loop.Post([&] { done = true; });
    loop.RunUntil([&] { return done; });
    EXPECT_EQ(loop.now().unix_ms, clock.unix_ms);
  };
  turn(0, 0);
  turn(60'000, 60'000);
  turn(101, 100);  // is corrected bit by bit
  EXPECT_EQ(told, std::vector<int64_t>{});
  turn(-20'000, 10);
  turn(3'600'000, 1000);
  EXPECT_EQ(told, (std::vector<int64_t>{-20'010, 3'599'000}));
}

TEST(EventLoop, NamesAreResolvedElsewhere) {
  EventLoop loop;
  Resolver resolver(loop);
  std::vector<std::string> found;
  std::string why;
  int answers = 0;
  resolver.Resolve("127.0.0.2", [&](const std::vector<std::string>& addresses, const std::string&) {
    found = addresses;
    ++answers;
  });
  resolver.Resolve("no-such-host.invalid", [&](const std::vector<std::string>& addresses, const std::string& error) {
    EXPECT_TRUE(addresses.empty());
    why = error;
    ++answers;
  });
  {
    Resolver(loop).Resolve("127.0.0.3", [&](const auto&, const auto&) { FAIL() << "nobody is waiting any more"; });
  }
  loop.RunUntil([&] { return answers == 2; });
  EXPECT_EQ(found, std::vector<std::string>{"127.0.0.2"});
  EXPECT_FALSE(why.empty());
}

struct Watcher final : EventLoop::SocketWatcher {
  Watcher(EventLoop& loop, int fd) : SocketWatcher(loop, fd) {}
  using SocketWatcher::fd;
  using SocketWatcher::Want;
  void OnReady(bool readable, bool writable) override { heard(readable, writable); }
  std::function<void(bool, bool)> heard;
};

TEST(EventLoop, SocketsAreHeardInEachTurnUntilNoLongerWanted) {
  EventLoop loop;
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
  Watcher watcher(loop, ends[0]);
  int reads = 0;
  watcher.heard = [&](bool readable, bool) {
    ASSERT_TRUE(readable);
    if (++reads == 3) watcher.Want(false, false);
  };
  ASSERT_TRUE(watcher.Want(true, false));
  ASSERT_EQ(write(ends[1], "x", 1), 1);
  loop.RunUntil([&] { return reads == 3; });
  bool later = false;
  const auto timer = loop.After(1, [&] { later = true; });
  loop.RunUntil([&] { return later; });
  EXPECT_EQ(reads, 3);
  close(ends[0]);
  close(ends[1]);
}

// Both are ready in the same turn; whoever is heard first ends the other.
TEST(EventLoop, WhoIsGoneIsNotHeard) {
  EventLoop loop;
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
  std::unique_ptr<Watcher> one = std::make_unique<Watcher>(loop, ends[0]);
  std::unique_ptr<Watcher> two = std::make_unique<Watcher>(loop, ends[1]);
  int heard = 0;
  one->heard = [&](bool, bool) {
    ++heard;
    two.reset();
  };
  two->heard = [&](bool, bool) {
    ++heard;
    one.reset();
  };
  one->Want(false, true);
  two->Want(false, true);
  loop.RunUntil([&] { return heard > 0; });
  EXPECT_EQ(heard, 1);
  close(ends[0]);
  close(ends[1]);
}

// Who asks shall not find somebody who has gone, though he was ready first.
TEST(EventLoop, EndsAreHeardFirst) {
  EventLoop loop;
  int asking[2], leaving[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, asking), 0);
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, leaving), 0);
  Watcher one(loop, asking[0]), two(loop, leaving[0]);
  std::string order;
  one.heard = [&](bool, bool) {
    order += "asked ";
    one.Want(false, false);
  };
  two.heard = [&](bool, bool) {
    order += "left ";
    two.Want(false, false);
  };
  ASSERT_TRUE(one.Want(true, false) && two.Want(true, false));
  ASSERT_EQ(write(asking[1], "x", 1), 1);
  close(leaving[1]);
  loop.RunUntil([&] { return order.size() > 6; });
  EXPECT_EQ(order, "left asked ");
  for (int fd : {asking[0], asking[1], leaving[0]}) close(fd);
}

// More clients than a turn has room for were there first; what the others have to say may end the service to them.
TEST(EventLoop, ClientsAreServedWhenAllOthersHaveBeenHeard) {
  EventLoop loop;
  constexpr int kClients = 400;
  std::vector<std::unique_ptr<Watcher>> clients;
  std::vector<int> far_ends;
  int served = 0, served_before = -1;
  for (int i = 0; i < kClients; ++i) {
    int ends[2];
    ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    Watcher& client = *clients.emplace_back(std::make_unique<Watcher>(loop, ends[0]));
    client.heard = [&](bool, bool) {
      ++served;
      client.Want(false, false);
    };
    ASSERT_TRUE(client.Want(true, false));
    ASSERT_EQ(write(ends[1], "x", 1), 1);
    far_ends.push_back(ends[1]);
  }
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
  boost::asio::posix::stream_descriptor other(loop.io(), ends[0]);
  other.async_wait(other.wait_read, [&](const boost::system::error_code&) { served_before = served; });
  ASSERT_EQ(write(ends[1], "x", 1), 1);
  loop.RunUntil([&] { return served == kClients && served_before >= 0; });
  EXPECT_EQ(served_before, 0);
  for (const auto& client : clients) close(client->fd());
  for (const int fd : far_ends) close(fd);
  close(ends[1]);
}

}  // namespace
}  // namespace tessera
