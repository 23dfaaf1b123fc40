// What is done ahead for a pipeline changes no result.
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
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
    KeyRef keys[] = {KeyRef(), keyspace.Prepare(text)};
    db.Prefetch(keys);
    ASSERT_TRUE(i < kKeys ? db.SetInteger(keys[1], 1) : db.Erase(keys[1])) << i;
  }
  EXPECT_EQ(db.size(), 0u);
}

TEST(Prefetch, OfAKeyIsNotBelievedWhenItsEntryHasLeft) {
  using Change = void (*)(Keyspace&);
  const std::pair<Change, std::optional<int64_t>> changes[] = {
      {[](Keyspace&) {}, 1},
      {[](Keyspace& keyspace) { keyspace.db(0).Erase("the key"); }, std::nullopt},
      {[](Keyspace& keyspace) { ASSERT_TRUE(keyspace.db(0).SetInteger("the key", INT64_MAX)); }, INT64_MAX},
      {[](Keyspace& keyspace) { keyspace.db(0).Flush(); }, std::nullopt},
      {[](Keyspace& keyspace) { keyspace.db(0).DropSlot(0); }, std::nullopt},
      {[](Keyspace& keyspace) { keyspace.Swap(0, 1); }, std::nullopt},
      {[](Keyspace& keyspace) { keyspace.Swap(1, 0); }, std::nullopt},
  };
  for (const auto& [change, expected] : changes) {
    Keyspace keyspace({.databases = 3,
                       .cluster = true,
                       .hash_seed = 7,
                       .slot_of = [](std::string_view) { return uint16_t{0}; },
                       .arena_bytes_max = size_t{1} << 26});
    ASSERT_TRUE(keyspace.db(0).SetInteger("the key", 1));
    KeyRef keys[] = {keyspace.Prepare("the key")};
    keyspace.db(0).Prefetch(keys);
    change(keyspace);
    const EntryRef entry = keyspace.db(0).Peek(keys[0]);
    EXPECT_EQ(entry ? entry.AsInteger() : std::nullopt, expected);
    EXPECT_FALSE(keyspace.db(2).Peek(keys[0]));
  }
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
