#include "server/execution/pending_keys.h"

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>

namespace tessera {
namespace {

TEST(PendingKeys, ASettledKeyDoesNotWait) {
  PendingKeys keys;
  keys.Add("changed", 5, 0);
  EXPECT_EQ(keys.PositionOf("changed", 4), 5U);
  EXPECT_EQ(keys.PositionOf("other", 4), 0U);
}

// The larger batches overflow the buckets, and the list of recent changes.
TEST(PendingKeys, NoPendingChangeIsMissed) {
  std::mt19937 random(1);
  PendingKeys keys;
  std::map<std::string, StreamPosition> last_change;
  StreamPosition committed = 0;
  for (StreamPosition batch = 1; batch <= 30; ++batch) {
    for (size_t count = random() % (batch % 3 == 0 ? 9000 : 20); count > 0; --count) {
      const std::string key = std::to_string(random() % 10000);
      keys.Add(key, batch, committed);
      last_change[key] = batch;
    }
    committed += random() % (batch - committed);
    if (batch % 2 != 0) continue;
    for (const auto& [key, position] : last_change) {
      if (position <= committed) continue;
      ASSERT_GE(keys.PositionOf(key, committed), position) << key;
    }
  }
}

}  // namespace
}  // namespace tessera
