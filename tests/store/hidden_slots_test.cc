// Keys that arrive before their slot does (Keyspace::HideSlot).
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "server/store/keyspace.h"

namespace tessera::store {
namespace {

uint16_t FirstByteOf(std::string_view key) { return static_cast<uint16_t>(key[0]); }

class HiddenSlotsTest : public testing::Test {
 protected:
  HiddenSlotsTest() {
    keyspace_.SetNow(1000);
    keyspace_.HideSlot('a', true);
    for (int i = 0; i < 100; ++i) {
      EXPECT_TRUE(db_.SetInteger("a" + std::to_string(i), i, Expiry::AtMs(2000)));
      EXPECT_TRUE(db_.SetInteger("b" + std::to_string(i), i, Expiry::AtMs(9000)));
    }
  }
  std::set<char> Walked() {
    std::set<char> slots;
    uint64_t cursor = 0;
    do cursor = db_.Scan(cursor, 10, [&](EntryRef entry) { slots.insert(entry.key()[0]); });
    while (cursor != 0);
    db_.ForEach([&](EntryRef entry) { slots.insert(entry.key()[0]); });
    for (int i = 0; i < 200; ++i) slots.insert({db_.RandomEntry().key()[0], db_.RandomVolatileEntry().key()[0]});
    return slots;
  }

  Keyspace keyspace_{{.databases = 1, .cluster = true, .hash_seed = 5, .slot_of = FirstByteOf}};
  Database& db_ = keyspace_.db(0);
};

TEST_F(HiddenSlotsTest, AreFoundByNameAndNotCountedOrWalked) {
  EXPECT_EQ(db_.size(), 100u);
  EXPECT_EQ(db_.volatile_count(), 100u);
  EXPECT_EQ(db_.CountInSlot('a'), 100u);
  EXPECT_TRUE(db_.Lookup("a7"));
  EXPECT_EQ(Walked(), std::set<char>{'b'});
}

TEST_F(HiddenSlotsTest, DoNotExpireByThemselves) {
  keyspace_.SetNow(5000);
  for (int i = 0; i < 20; ++i) keyspace_.ExpireStep();
  EXPECT_EQ(db_.CountInSlot('a'), 100u);
  keyspace_.HideSlot('a', false);
  keyspace_.SetNow(6000);
  for (int i = 0; i < 20; ++i) keyspace_.ExpireStep();
  EXPECT_EQ(db_.CountInSlot('a'), 0u);
}

TEST_F(HiddenSlotsTest, CountOnceTheyAreRevealed) {
  EXPECT_TRUE(db_.Erase("a1"));
  keyspace_.HideSlot('a', false);
  EXPECT_EQ(db_.size(), 199u);
  EXPECT_EQ(Walked(), (std::set<char>{'a', 'b'}));
  keyspace_.HideSlot('b', true);
  EXPECT_EQ(Walked(), std::set<char>{'a'});
}

TEST_F(HiddenSlotsTest, GoWithTheRest) {
  db_.Flush();
  EXPECT_EQ(db_.CountInSlot('a'), 0u);
  while (keyspace_.FreeStep()) {
  }
  EXPECT_EQ(keyspace_.doomed_keys(), 0u);
  EXPECT_TRUE(db_.SetInteger("a1", 1));
  EXPECT_EQ(db_.size(), 0u) << "the slot is hidden still";
}

}  // namespace
}  // namespace tessera::store
