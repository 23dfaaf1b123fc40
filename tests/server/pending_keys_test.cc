#include "server/execution/pending_keys.h"

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>

namespace tessera {
namespace {

TEST(PendingKeys, ASettledKeyDoesNotWait) {
  const cluster::HashPrefixes none;
  PendingKeys keys(none);
  keys.Add("changed", 5, 0);
  EXPECT_EQ(keys.PositionOf("changed", 4), 5U);
  EXPECT_EQ(keys.PositionOf("other", 4), 0U);
}

TEST(PendingKeys, ASettledKeyDoesNotWaitBesideManyPendingOnes) {
  const cluster::HashPrefixes none;
  PendingKeys keys(none);
  for (int i = 0; i < 65'000; ++i) keys.Add(std::to_string(i), 5, 4);
  for (int i = 0; i < 1000; ++i) ASSERT_EQ(keys.PositionOf("settled" + std::to_string(i), 4), 0U);
}

TEST(PendingKeys, MemoryIsLimitedAndReturnsAtTheCommit) {
  const cluster::HashPrefixes none;
  PendingKeys keys(none);
  for (int i = 0; i < 200'000; ++i) keys.Add(std::to_string(i), 5, 4);
  for (int i = 0; i < 200'000; ++i) ASSERT_EQ(keys.PositionOf(std::to_string(i), 4), 5U);
  EXPECT_LE(keys.overflow_bytes(), 4U << 20);
  keys.OnCommitted(5);
  EXPECT_EQ(keys.overflow_bytes(), 0U);
}

TEST(PendingKeys, AChangeOfASlotConcernsOnlyItsKeys) {
  const cluster::HashPrefixes none;
  PendingKeys keys(none);
  keys.AddSlot(cluster::OrdinarySlotOf("b"), 5);
  EXPECT_EQ(keys.PositionOf("{b}key", 4), 5U);
  EXPECT_EQ(keys.PositionOf("other", 4), 0U);
}

// The larger batches overflow the buckets, and the list of recent changes.
TEST(PendingKeys, NoPendingChangeIsMissed) {
  std::mt19937 random(1);
  const cluster::HashPrefixes none;
  PendingKeys keys(none);
  std::map<std::string, StreamPosition> last_change;
  StreamPosition committed = 0;
  for (StreamPosition batch = 1; batch <= 30; ++batch) {
    for (size_t count = random() % (batch % 3 == 0 ? 9000 : 20); count > 0; --count) {
      const std::string key = std::to_string(random() % 10000);
      keys.Add(key, batch, committed);
      last_change[key] = batch;
    }
    committed += random() % (batch - committed);
    keys.OnCommitted(committed);
    if (batch % 2 != 0) continue;
    for (const auto& [key, position] : last_change) {
      if (position <= committed) continue;
      ASSERT_GE(keys.PositionOf(key, committed), position) << key;
    }
  }
}

}  // namespace
}  // namespace tessera
