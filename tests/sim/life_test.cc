#include "tests/sim/life.h"

#include <gtest/gtest.h>

#include "tests/sim/blips.h"

namespace tessera::sim {
namespace {

TEST(Life, SLOW_SameSeedGivesTheSameTrace) {
  for (uint64_t seed : {7, 8, 9}) {
    LifeResult first = Live(seed, false);
    LifeResult second = Live(seed, false);
    EXPECT_EQ(first.trace_hash, second.trace_hash) << "seed " << seed;
    EXPECT_EQ(first.counters, second.counters) << "seed " << seed;
  }
}

TEST(Life, OtherSeedsGiveOtherTraces) { EXPECT_NE(Live(7, false).trace_hash, Live(8, false).trace_hash); }

TEST(Life, SLOW_BlipsReplaceNoPrimary) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    LifeResult life = LiveWithBlips(seed, false);
    EXPECT_EQ(life.violation, "") << "seed " << seed;
    EXPECT_GT(life.counters["blips"], 0u) << "seed " << seed;
    EXPECT_EQ(life.counters["elections won"], 0u) << "seed " << seed;
  }
}

}  // namespace
}  // namespace tessera::sim
