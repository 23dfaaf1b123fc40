// A keyspace whose small entries fill all the room there is. A handle reaches only an eighth of it; what is true of
// eight times 1 MiB here is true of eight times 32 GiB in a server.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>

#include "server/store/keyspace.h"
#include "server/store/snapshot.h"

namespace tessera::store {
namespace {

constexpr size_t kRoom = size_t{8} << 20;
constexpr int64_t kFullArenaNowMs = 1700000000000;

uint16_t SixteenSlots(std::string_view key) { return static_cast<uint16_t>(key.back() % 16 * 1000); }

struct SavedKeys : SnapshotVisitor {
  bool OnEntry(int, uint16_t, EntryRef entry) override {
    IntScratch scratch;
    EXPECT_TRUE(keys.try_emplace(std::string(entry.key()), entry.AsString(scratch)).second) << entry.key();
    return true;
  }
  std::map<std::string, std::string> keys;
};

class FullArenaTest : public testing::TestWithParam<bool> {
 protected:
  FullArenaTest()
      : keyspace_(
            {.databases = 1, .cluster = GetParam(), .hash_seed = 7, .slot_of = SixteenSlots, .arena_bytes_max = kRoom}),
        database_(keyspace_.db(0)) {
    keyspace_.SetNow(kFullArenaNowMs);
  }

  static std::string Key(size_t n) { return "key:" + std::to_string(n); }
  bool Set(size_t n, size_t length, Expiry expiry = Expiry::None()) {
    std::string value(length, static_cast<char>('a' + n % 26));
    if (!database_.SetString(Key(n), value, expiry)) return false;
    model_[Key(n)] = std::move(value);
    return true;
  }
  static size_t LengthOf(size_t n) { return n % 3 == 0 ? 150 : 70; }
  // Adds keys until there is no room for another one, and returns how many there are.
  size_t Fill(size_t n, Expiry expiry = Expiry::None()) {
    while (Set(n, LengthOf(n), expiry)) ++n;
    return n;
  }
  void ExpectModel() {
    ASSERT_EQ(database_.size(), model_.size());
    std::map<std::string, std::string> scanned;
    uint64_t cursor = 0;
    do {
      cursor = database_.Scan(cursor, 100, [&](EntryRef entry) {
        IntScratch scratch;
        scanned.try_emplace(std::string(entry.key()), entry.AsString(scratch));
      });
    } while (cursor != 0);
    EXPECT_TRUE(scanned == model_);
    for (const auto& [key, value] : model_) {
      IntScratch scratch;
      const EntryRef entry = database_.Peek(key);
      ASSERT_TRUE(entry) << key;
      ASSERT_EQ(entry.AsString(scratch), value);
    }
  }

  Keyspace keyspace_;
  Database& database_;
  std::map<std::string, std::string> model_;
};

TEST_P(FullArenaTest, SLOW_TakesSmallEntriesFarBeyondWhatAHandleReaches) {
  const size_t count = Fill(0);
  EXPECT_GT(keyspace_.entry_bytes(), kRoom * 4 / 5);
  ExpectModel();

  // What finds no room leaves the old value.
  size_t refused = 0;
  for (size_t n = 0; n < count; ++n) refused += !Set(n, 300);
  EXPECT_GT(refused, count / 2);
  ExpectModel();

  for (size_t n = 0; n < count; n += 2) {
    ASSERT_TRUE(database_.Erase(Key(n)));
    model_.erase(Key(n));
  }
  for (size_t n = 0; n < count; n += 2) ASSERT_TRUE(Set(n, LengthOf(n))) << n;
  ExpectModel();

  database_.Flush();
  model_.clear();
  while (keyspace_.FreeStep()) {
  }
  EXPECT_EQ(keyspace_.entry_bytes(), 0u);
  EXPECT_LE(keyspace_.memory().resident_bytes, kRoom / 4);
  EXPECT_EQ(Fill(0), count);
}

TEST_P(FullArenaTest, SLOW_IsSavedWhileItFillsAndShrinks) {
  constexpr size_t kBefore = 10'000;
  for (size_t n = 0; n < kBefore; ++n) ASSERT_TRUE(Set(n, 70));
  SavedKeys growing;
  const auto at_start = model_;
  {
    Snapshot snapshot(keyspace_, growing);
    size_t n = kBefore;
    for (bool more = true; more; more = snapshot.Step(20)) {
      for (int i = 0; i < 100; ++i) (void)Set(n++, 100);
      (void)Set(n * 7919 % kBefore, 130);
    }
    EXPECT_GT(keyspace_.entry_bytes(), kRoom / 4);
  }
  EXPECT_TRUE(growing.keys == at_start);
  ExpectModel();

  SavedKeys shrinking;
  const auto at_most = model_;
  {
    Snapshot snapshot(keyspace_, shrinking);
    for (auto it = model_.begin(); it != model_.end(); it = model_.erase(it)) {
      ASSERT_TRUE(database_.Erase(it->first));
      (void)snapshot.Step(1);
    }
    while (snapshot.Step(1000)) {
    }
  }
  EXPECT_TRUE(shrinking.keys == at_most);
  EXPECT_EQ(database_.size(), 0u);
}

TEST_P(FullArenaTest, SLOW_ExpiresWhereverEntriesAre) {
  const size_t kept = 10'000;
  for (size_t n = 0; n < kept; ++n) ASSERT_TRUE(Set(n, 70));
  const auto lasting = model_;
  const size_t count = Fill(kept, Expiry::AtMs(kFullArenaNowMs + 1000));
  EXPECT_EQ(database_.volatile_count(), count - kept);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(database_.RandomVolatileEntry().has_expiry());
  keyspace_.SetNow(kFullArenaNowMs + 3000);
  while (keyspace_.ExpireStep().more_due) {
  }
  EXPECT_EQ(database_.volatile_count(), 0u);
  model_ = lasting;
  ExpectModel();
  EXPECT_GE(Fill(count) - count, count - kept);
}

INSTANTIATE_TEST_SUITE_P(Modes, FullArenaTest, testing::Bool(),
                         [](const auto& info) { return info.param ? "cluster" : "standalone"; });

}  // namespace
}  // namespace tessera::store
