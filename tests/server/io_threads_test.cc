#include "server/threads/io_threads.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <numeric>
#include <thread>
#include <vector>

namespace tessera {
namespace {

TEST(IoThreads, DoEverythingOnceWhateverTheirNumber) {
  IoThreads threads;
  for (const size_t number : {1, 4, 2, 3, 1}) {
    threads.Resize(number);
    EXPECT_EQ(threads.helpers().size(), number - 1);
    for (size_t count = 0; count < 200; ++count) {
      threads.HelpAlways(count % 2 == 0);
      std::vector<int> done(count);  // not atomic: what a thread has done is seen when ForEach returns
      threads.ForEach(count, [&](size_t i, size_t) { ++done[i]; });
      EXPECT_EQ(std::accumulate(done.begin(), done.end(), 0), static_cast<int>(count));
      EXPECT_TRUE(std::ranges::all_of(done, [](int times) { return times == 1; }));
    }
  }
}

TEST(IoThreads, WorkAtTheSameTime) {
  IoThreads threads;
  threads.Resize(3);
  std::atomic<int> inside = 0;
  // Each waits for the two others, which no thread alone would live to see.
  std::vector<int> items_of_thread(3);
  const auto work = [&](size_t, size_t thread) {
    ++items_of_thread.at(thread);
    ++inside;
    while (inside < 3) std::this_thread::yield();
  };
  EXPECT_EQ(threads.ForEach(3, work, /*sockets_per_item=*/8), 2u);
  EXPECT_EQ(items_of_thread, std::vector({1, 1, 1}));
}

TEST(IoThreads, AreLeftInPeaceWhenThereIsLittleToDo) {
  IoThreads threads;
  EXPECT_FALSE(threads.Help(1000));
  threads.Resize(2);
  EXPECT_TRUE(threads.Help(1000));
  EXPECT_FALSE(threads.Help(2));
  threads.HelpAlways(true);
  EXPECT_TRUE(threads.Help(2));
  EXPECT_FALSE(threads.Help(1));
}

TEST(IoThreads, AreCalledSeldomWhereTheyComeTooLate) {
  IoThreads threads;
  threads.Resize(2);
  int called = 0;
  for (int turn = 0; turn < 1000; ++turn) {
    if (!threads.Help(100)) continue;
    ++called;
    threads.ForEach(0, [](size_t, size_t) {});  // over before anybody can come
  }
  EXPECT_GT(called, 10);
  EXPECT_LT(called, 50);
}

}  // namespace
}  // namespace tessera
