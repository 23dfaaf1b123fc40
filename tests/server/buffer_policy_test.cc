#include "server/memory/buffer_policy.h"

#include <gtest/gtest.h>

namespace tessera {
namespace {

class BufferPolicyTest : public testing::Test {
 protected:
  using Kind = BufferHolder::Kind;
  static constexpr uint64_t kMb = 1 << 20;

  void Add(Kind kind, const char* name, uint64_t megabytes) { holders_.push_back({kind, name, megabytes * kMb}); }

  // Returns the names of the dropped holders.
  std::string After(int64_t ms) {
    memory_.buffers = 0;
    for (const BufferHolder& holder : holders_) memory_.buffers += holder.bytes;
    memory_.replication = memory_.buffers;
    decision_ = policy_.Decide(memory_, holders_, now_ms_ += ms);
    std::string names;
    for (const BufferHolder& dropped : decision_.dropped) {
      names += dropped.name;
      std::erase_if(holders_, [&](const BufferHolder& holder) { return holder.name == dropped.name; });
    }
    return names;
  }

  BufferPolicy::Memory memory_ = {.maxmemory = 400 * kMb, .data = 400 * kMb};
  BufferHolders holders_;
  BufferPolicy policy_;
  BufferPolicy::Decision decision_;
  int64_t now_ms_ = 0;
};

TEST_F(BufferPolicyTest, BuffersMayUseWhatTheDataLeavesFree) {
  EXPECT_EQ(BufferPolicy::Budget(memory_), 100 * kMb);
  memory_.data = 100 * kMb;
  EXPECT_EQ(BufferPolicy::Budget(memory_), 400 * kMb);
  memory_.container_limit = 400 * kMb;
  EXPECT_EQ(BufferPolicy::Budget(memory_), 220 * kMb);
  EXPECT_EQ(BufferPolicy::Budget({}), BufferPolicy::kNoLimit);
}

TEST_F(BufferPolicyTest, DropsOnlyAsManyStuckReadersAsItMust) {
  Add(Kind::kReader, "small", 50);
  Add(Kind::kReader, "large", 60);
  EXPECT_EQ(After(0), "");
  EXPECT_EQ(After(BufferPolicy::kStuckMs), "large");
  EXPECT_FALSE(decision_.writes_wait || decision_.large_reads_wait);
}

TEST_F(BufferPolicyTest, ASteadyReaderStaysAndCostsNoOtherClientItsConnection) {
  memory_.container_limit = 600 * kMb;
  Add(Kind::kReader, "steady", 150);
  Add(Kind::kReader, "stuck", 1);
  for (int second = 0; second < 10; ++second, ++holders_[0].progress) {
    ASSERT_EQ(After(1000), "");
    EXPECT_EQ(decision_.large_reads_wait, second <= 4);
    EXPECT_FALSE(decision_.writes_wait);
  }
}

TEST_F(BufferPolicyTest, OnlyTheContainerOverridesAnExplicitLimit) {
  Add(Kind::kMonitor, "monitor", 150);
  holders_[0].has_own_limit = true;
  EXPECT_EQ(After(0), "");
  memory_.container_limit = 600 * kMb;
  EXPECT_EQ(After(0), "monitor");
}

TEST_F(BufferPolicyTest, WritesWaitForASnapshotUntilItHasFreedSomeMemory) {
  Add(Kind::kSnapshot, "save", 0);
  for (const uint64_t megabytes : {101, 99, 96}) {
    holders_[0].bytes = megabytes * kMb;
    ASSERT_EQ(After(100), "");
    EXPECT_EQ(decision_.writes_wait, megabytes > 96);
  }
}

TEST_F(BufferPolicyTest, ASnapshotOfAHugeValueStaysWhileItWrites) {
  Add(Kind::kSnapshot, "save", 300);
  EXPECT_EQ(After(0), "");
  holders_[0].progress += 50 * kMb;
  ASSERT_EQ(After(BufferPolicy::kWriteWaitMs), "");
  EXPECT_FALSE(decision_.writes_wait);
  holders_[0].bytes += 5 * kMb;
  EXPECT_EQ(After(0), "");
  EXPECT_EQ(After(BufferPolicy::kWriteWaitMs), "save");
}

TEST_F(BufferPolicyTest, ASlowReplicaGivesWayOnlyInAContainer) {
  Add(Kind::kReplica, "replica", 150);
  holders_[0].may_be_stuck = false;
  EXPECT_EQ(After(0), "");
  EXPECT_EQ(After(60'000), "");
  memory_.container_limit = 600 * kMb;
  EXPECT_EQ(After(0), "");
  EXPECT_EQ(After(BufferPolicy::kWriteWaitMs), "replica");
}

TEST_F(BufferPolicyTest, ANewReplicaMayUseTheReserveAndDelaysNoWrite) {
  memory_.container_limit = 600 * kMb;
  Add(Kind::kNewReplica, "replica", 140);
  EXPECT_EQ(After(0), "");
  EXPECT_FALSE(decision_.writes_wait);
  holders_[0].bytes = 150 * kMb;
  EXPECT_EQ(After(0), "replica");
}

TEST_F(BufferPolicyTest, ANewReplicaCannotKeepTheContainerFull) {
  memory_.container_limit = 600 * kMb;
  Add(Kind::kNewReplica, "replica", 140);
  holders_[0].may_be_stuck = false;
  for (const int64_t ms : {10'000, 10'000, 2000, 2000}) {
    ++memory_.refused_writes;
    EXPECT_EQ(After(ms), "");
  }
  ++memory_.refused_writes;
  EXPECT_EQ(After(1000), "replica");
}

TEST_F(BufferPolicyTest, TheReserveOfANewReplicaEndsAtTheMeasuredCeiling) {
  memory_.container_limit = 600 * kMb;
  memory_.ceiling = 530 * kMb;
  Add(Kind::kNewReplica, "replica", 120);
  EXPECT_EQ(After(0), "");
  memory_.ceiling = 510 * kMb;
  EXPECT_EQ(After(0), "replica");
}

}  // namespace
}  // namespace tessera
