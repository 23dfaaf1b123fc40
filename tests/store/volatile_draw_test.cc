// Draws of keys with an expiry, as eviction under the volatile policies needs them: however few they are, none is left
// out.
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <string>

#include "server/store/keyspace.h"

namespace tessera::store {
namespace {

uint16_t SlotOf(std::string_view key) { return static_cast<uint16_t>(std::hash<std::string_view>()(key) % kSlotCount); }

class VolatileDrawTest : public testing::TestWithParam<bool> {
 protected:
  VolatileDrawTest() { keyspace_.SetNow(1000); }

  void Set(int from, int to, Expiry expiry) {
    for (int i = from; i < to; ++i) ASSERT_TRUE(db_.SetInteger(std::to_string(i), i, expiry));
  }
  void Erase(int from, int to) {
    for (int i = from; i < to; ++i) ASSERT_TRUE(db_.Erase(std::to_string(i)));
  }
  // How often each key was drawn.
  std::map<int, int> Draw(int times) {
    std::map<int, int> draws;
    for (int i = 0; i < times; ++i) {
      const EntryRef entry = db_.RandomVolatileEntry();
      if (entry) ++draws[std::stoi(std::string(entry.key()))];
    }
    return draws;
  }
  void ExpectFair(int from, int to) {
    constexpr int kEach = 200;
    const std::map<int, int> draws = Draw(kEach * (to - from));
    ASSERT_EQ(draws.size(), static_cast<size_t>(to - from));
    EXPECT_EQ(draws.begin()->first, from);
    EXPECT_EQ(draws.rbegin()->first, to - 1);
    for (const auto& [key, count] : draws) {
      EXPECT_GT(count, kEach / 5) << key;
      EXPECT_LT(count, kEach * 4) << key;
    }
  }

  Keyspace keyspace_{{.databases = 1, .cluster = GetParam(), .hash_seed = 5, .slot_of = SlotOf}};
  Database& db_ = keyspace_.db(0);
};

constexpr int kKeys = 200000;

TEST_P(VolatileDrawTest, SLOW_AFewAmongManyAreDrawnAlike) {
  EXPECT_FALSE(db_.RandomVolatileEntry());
  Set(0, 20, Expiry::AtMs(1'000'000));
  Set(20, kKeys, Expiry::None());
  ExpectFair(0, 20);
  Set(kKeys, 2 * kKeys, Expiry::None());
  ExpectFair(0, 20);
  Erase(1000, 2 * kKeys);
  ExpectFair(0, 20);
  Erase(20, 1000);
  ExpectFair(0, 20);
}

TEST_P(VolatileDrawTest, ManyAreDrawnAlike) {
  Set(0, 1000, Expiry::AtMs(1'000'000));
  ExpectFair(0, 1000);
  Set(1000, 5000, Expiry::None());
  ExpectFair(0, 1000);
}

TEST_P(VolatileDrawTest, KeysThatLostTheirExpiryAreNotDrawn) {
  Set(0, kKeys, Expiry::AtMs(1'000'000));
  for (int i = 2; i < kKeys; ++i) ASSERT_TRUE(db_.ClearExpiry(std::to_string(i)));
  // The first draws may give up among so many traces.
  Draw(1000);
  ExpectFair(0, 2);
  ASSERT_TRUE(db_.ClearExpiry("0"));
  EXPECT_EQ(Draw(100), (std::map<int, int>{{1, 100}}));
  ASSERT_TRUE(db_.SetExpiry("123", 1'000'000));
  ASSERT_TRUE(db_.ClearExpiry("1"));
  EXPECT_EQ(Draw(100), (std::map<int, int>{{123, 100}}));
  ASSERT_TRUE(db_.Erase("123"));
  EXPECT_FALSE(db_.RandomVolatileEntry());
}

INSTANTIATE_TEST_SUITE_P(Modes, VolatileDrawTest, testing::Bool(),
                         [](const auto& info) { return info.param ? "Cluster" : "Standalone"; });

}  // namespace
}  // namespace tessera::store
