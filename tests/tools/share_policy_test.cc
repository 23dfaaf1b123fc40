#include "server/tools/supervisor/share_policy.h"

#include <gtest/gtest.h>

namespace tessera::tools::supervisor {
namespace {

TEST(SharePolicy, ANodeThatDoesNotEvictKeepsWhatItUses) {
  const NodeLoad nodes[] = {{.used = 0.7, .gaps = 0.1, .by_slots = 0.5}, {.by_slots = 0.5, .lacks_slots = true}};
  const std::vector<double> shares = DivideMemory(nodes, 1);
  EXPECT_GT(shares[0], 0.8);
  EXPECT_NEAR(shares[0] + shares[1], 1, 1e-9);
}

TEST(SharePolicy, ACacheDoesNotTakeTheMemoryOfASurplusReplica) {
  const NodeLoad nodes[] = {{.used = 0.5, .by_slots = 1, .fills_any_share = true}, {.used = 0.5, .by_slots = 1}};
  EXPECT_GE(DivideMemory(nodes, 1.1)[1], 0.5);
}

TEST(SharePolicy, AStalledMigrationDoesNotDrainACacheUnderWrites) {
  NodeLoad nodes[] = {{.used = 0.8, .by_slots = 0.8, .fills_any_share = true},
                      {.used = 0.2, .by_slots = 0.2, .lacks_slots = true, .fills_any_share = true}};
  std::vector<double> shares;
  for (int step = 0; step < 100; ++step) {
    shares = DivideMemory(nodes, 1);
    // The overhead of each process takes a part of its share.
    for (const size_t i : {0, 1}) nodes[i].used = 0.95 * shares[i];
  }
  EXPECT_GT(shares[0], 0.7);
}

}  // namespace
}  // namespace tessera::tools::supervisor
