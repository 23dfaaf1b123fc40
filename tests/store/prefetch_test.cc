// What is done ahead for a pipeline changes no result.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/store/hash_object.h"
#include "server/store/keyspace.h"

namespace tessera::store {
namespace {

TEST(PreparedKey, StandsForItsOwnTextOnlyAndOnlyWhileItLives) {
  Keyspace keyspace({.hash_seed = 7, .arena_bytes_max = size_t{1} << 26});
  std::string text = "key:12";
  const KeyRef key = keyspace.Prepare(text);
  {
    const Keyspace::PreparedKey prepared(keyspace, key);
    ASSERT_TRUE(keyspace.db(0).SetInteger(text, 12));
    ASSERT_TRUE(keyspace.db(0).SetInteger(std::string_view(text).substr(0, 5), 1));
  }
  text.back() = '3';
  ASSERT_TRUE(keyspace.db(0).SetInteger(text, 13));
  for (const int number : {12, 1, 13}) {
    const EntryRef entry = keyspace.db(0).Peek("key:" + std::to_string(number));
    ASSERT_TRUE(entry) << number;
    EXPECT_EQ(entry.AsInteger(), number);
  }
}

TEST(Prefetch, OfKeysGoesThroughEveryShapeOfTheTable) {
  constexpr uint64_t kKeys = 60'000;  // more than a segment holds
  Keyspace keyspace({.hash_seed = 7, .arena_bytes_max = size_t{1} << 28});
  Database& db = keyspace.db(0);
  for (uint64_t i = 0; i < 2 * kKeys; ++i) {
    const std::string text = std::to_string(i % kKeys);
    const KeyRef keys[] = {KeyRef(), keyspace.Prepare(text)};
    db.Prefetch(keys);
    ASSERT_TRUE(i < kKeys ? db.SetInteger(keys[1], 1) : db.Erase(keys[1])) << i;
  }
  EXPECT_EQ(db.size(), 0u);
}

TEST(Prefetch, OfFieldsGoesThroughEveryShapeOfTheTree) {
  constexpr uint64_t kFields = 10'000;
  Hash hash(7);
  const std::string value(100, 'v'), long_name(1000, 'n');
  for (uint64_t i = 0; i < kFields; ++i) {
    const std::string field = "field:" + std::to_string(i);
    std::vector<std::string_view> names = {field, "", "12", long_name};
    names.resize(i % (kPrefetchMax + 1), field);
    hash.Prefetch(names);
    ASSERT_EQ(hash.Set(field, value, {}), Hash::SetResult::kAdded);
  }
  EXPECT_EQ(hash.size(), kFields);
}

}  // namespace
}  // namespace tessera::store
