#include "tests/sim/sync_run.h"

#include <gtest/gtest.h>

namespace tessera::sim {
namespace {

TEST(SyncReplication, SLOW_LosesNothingThatWasVisible) {
  for (uint64_t seed = 1; seed <= 40; ++seed) EXPECT_EQ(RunWithSyncReplication(seed, false).violation, "") << seed;
}

// In the first run, a group is founded again. In the second, an empty primary starts with an outdated FAIL flag.
TEST(SyncReplication, ChoosesTheLongestCopyInRareCases) {
  for (const uint64_t seed : {9120, 16764}) EXPECT_EQ(RunWithSyncReplication(seed, false).violation, "") << seed;
}

TEST(SyncReplication, TheSameChecksFindLossesWithoutIt) {
  for (uint64_t seed = 1; seed <= 50; ++seed)
    if (RunWithSyncReplication(seed, false, /*asynchronous=*/true).violation.find("lacks the visible") !=
        std::string::npos)
      return;
  FAIL();
}

}  // namespace
}  // namespace tessera::sim
