#include "server/memory/eviction_pool.h"

#include <gtest/gtest.h>

#include <string>

namespace tessera {
namespace {

// Enough keys for the largest batch. Key N is written in second N, and the odd ones have a TTL.
class EvictionPoolTest : public testing::Test {
 protected:
  static constexpr int kKeys = 20'000, kEvictions = 1000;

  EvictionPoolTest() {
    config_.maxmemory_samples = 5;
    for (int64_t n = 0; n < kKeys; ++n) {
      keyspace_.SetNow(n * 1000);
      const auto expiry = n % 2 != 0 ? store::Expiry::AtMs(INT32_MAX + n) : store::Expiry::None();
      EXPECT_TRUE(keyspace_.db(n % 4 < 2 ? 0 : 1).SetString(std::to_string(n), "value", expiry));
    }
  }

  // Returns how many of the victims satisfy the condition.
  int Evict(config::MaxmemoryPolicy policy, bool (*condition)(int key)) {
    config_.maxmemory_policy = policy;
    int count = 0;
    for (int i = 0; i < kEvictions; ++i) {
      const EvictionPool::Victim victim = pool_.Take(/*awaits_locked_keys=*/false);
      count += condition(std::stoi(std::string(victim.key.text()))) ? 1 : 0;
      EXPECT_TRUE(keyspace_.db(victim.db).Erase(victim.key));
    }
    return count;
  }

  config::Config config_;
  store::Keyspace keyspace_{store::KeyspaceOptions()};
  EvictionPool pool_{config_, keyspace_};
};

TEST_F(EvictionPoolTest, TakesOldKeys) {
  EXPECT_EQ(Evict(config::MaxmemoryPolicy::kAllKeysLru, [](int key) { return key < kKeys / 4; }), kEvictions);
}

TEST_F(EvictionPoolTest, TakesOnlyKeysWithATtl) {
  const auto expires_soon = [](int key) { return key % 2 != 0 && key < kKeys / 3; };
  EXPECT_EQ(Evict(config::MaxmemoryPolicy::kVolatileTtl, expires_soon), kEvictions);
}

TEST_F(EvictionPoolTest, TakesRandomKeysFromEveryDatabase) {
  const int of_first = Evict(config::MaxmemoryPolicy::kAllKeysRandom, [](int key) { return key % 4 < 2; });
  EXPECT_NEAR(of_first, kEvictions * 0.5, kEvictions * 0.1);
}

}  // namespace
}  // namespace tessera
