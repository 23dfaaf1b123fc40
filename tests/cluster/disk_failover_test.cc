#include "cluster/failover/disk_failover.h"

#include "tests/cluster/bench.h"

namespace tessera::cluster {
namespace {

// Primary a with the replicas b and c, of which b has more data.
class DiskFailoverTest : public ::testing::Test {
 protected:
  static constexpr Millis kTimeout = 1000;

  DiskFailoverTest() {
    a.id = Id('a');
    a.flags = kMyself | kPrimary;
    a.slot_count = 1;
    for (NodeView* replica : {&b, &c}) {
      replica->id = Id(replica == &b ? 'b' : 'c');
      replica->flags = kReplica;
      replica->primary = a.id;
      replica->outbound_connected = true;
      replica->abilities = kTakesOverWhenAsked;
      replica->copy = {.state = CopyState::kCurrent, .offset = replica == &b ? 200 : 100};
    }
  }

  // The replicas that are asked during so many node timeouts.
  std::string AskedIn(int timeouts) {
    std::string asked;
    for (const Millis end = now + timeouts * kTimeout; now < end; now += 100) {
      failover.Observe(now, kTimeout, a, nodes, hung_since == 0 ? 0 : now - hung_since);
      if (const NodeView* node = failover.NextSuccessor(now, kTimeout, a, nodes)) asked += node->id.view()[0];
    }
    return asked;
  }

  NodeView a, b, c;
  const std::vector<NodeView*> nodes = {&a, &b, &c};
  DiskFailover failover;
  Millis now = 1'000'000;
  Millis hung_since = 0;
};

TEST_F(DiskFailoverTest, ToleratesFailuresShorterThanTheNodeTimeout) {
  for (int round = 0; round < 6; ++round) {
    a.copy.disk_fails = round % 2 == 0;
    EXPECT_EQ(AskedIn(1), "");
  }
}

TEST_F(DiskFailoverTest, AsksTheReplicasInTurnStartingWithTheBest) {
  a.copy.disk_fails = true;
  EXPECT_EQ(AskedIn(5), "bcbc");
}

TEST_F(DiskFailoverTest, SkipsReplicasThatCannotTakeOver) {
  a.copy.disk_fails = true;
  b.flags |= kNoFailover;
  c.copy.state = CopyState::kBehind;
  EXPECT_EQ(AskedIn(5), "");
  c.copy.state = CopyState::kCurrent;
  EXPECT_EQ(AskedIn(2), "cc");
}

TEST_F(DiskFailoverTest, DistrustsADiskThatHasFailedRecently) {
  a.copy.disk_fails = b.copy.disk_fails = c.copy.disk_fails = true;
  EXPECT_EQ(AskedIn(30), "");
  c.copy.disk_fails = false;
  EXPECT_EQ(AskedIn(DiskFailover::kDistrustTimeouts - 1), "");
  EXPECT_EQ(AskedIn(1), "c");
}

TEST_F(DiskFailoverTest, CountsTheTimeoutFromTheStartOfAHungWrite) {
  hung_since = now - kTimeout;
  a.copy.disk_fails = true;
  EXPECT_EQ(AskedIn(1), "b");
}

TEST_F(DiskFailoverTest, AsksASlowReplicaOnlyIfItsOwnDiskIsMuchWorse) {
  hung_since = now;
  a.copy.disk_fails = b.copy.disk_slow = c.copy.disk_slow = true;
  EXPECT_EQ(AskedIn(DiskFailover::kHungTimeouts), "");
  EXPECT_EQ(AskedIn(1), "b");
}

TEST_F(DiskFailoverTest, CountsTheTimeoutFromThePromotion) {
  a.copy.disk_fails = true;
  a.slot_count = 0;
  EXPECT_EQ(AskedIn(5), "");
  a.slot_count = 1;
  EXPECT_EQ(AskedIn(1), "");
}

}  // namespace
}  // namespace tessera::cluster
