#include "server/store/frozen_string.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <thread>

#include "server/store/keyspace.h"
#include "server/store/snapshot.h"
#include "server/store/undo_log.h"

namespace tessera::store {
namespace {

class FrozenStringTest : public testing::Test, public SnapshotVisitor {
 protected:
  FrozenStringTest() { EXPECT_TRUE(db.SetString("k", original, Expiry::None())); }

  bool OnEntry(int /*db*/, uint16_t /*slot*/, EntryRef entry) override {
    frozen.push_back(std::make_unique<FrozenString>(keyspace, keyspace.Hold(entry)));
    return true;
  }
  std::string_view Live(std::string_view key = "k") { return db.Peek(key).AsString(scratch); }
  std::string Frozen(size_t index = 0) const {
    std::string text(frozen[index]->size(), '\0');
    frozen[index]->Read(0, std::span(text).first(5000));
    frozen[index]->Read(5000, std::span(text).subspan(5000));
    return text;
  }
  void Write(size_t offset, std::string_view bytes) {
    db.AnnounceWrite("k", offset, bytes.size());
    bytes.copy(db.ResizeString("k", std::max(Live().size(), offset + bytes.size()))->data() + offset, bytes.size());
  }

  const std::string original = std::string(100'000, 'a');
  Keyspace keyspace{{.arena_bytes_max = size_t{1} << 26}};
  Database& db = keyspace.db(0);
  IntScratch scratch{};
  std::vector<std::unique_ptr<FrozenString>> frozen;
};

TEST_F(FrozenStringTest, EachSnapshotKeepsItsMomentWithoutACopy) {
  const Snapshot first(keyspace, *this);
  Write(4094, "across pages");
  const std::string changed(Live());
  const Snapshot second(keyspace, *this);
  Write(4090, "the same pages");
  Write(99'998, "across the end");
  Write(5'000'000, "far beyond the capacity");
  EXPECT_EQ(keyspace.retained_bytes(), 0U);
  db.Erase("k");
  EXPECT_TRUE(Frozen(0) == original);
  EXPECT_TRUE(Frozen(1) == changed);
  frozen.clear();
  EXPECT_EQ(keyspace.retained_bytes() + keyspace.memory().heap_bytes, 0U);
}

TEST_F(FrozenStringTest, OtherHoldersSeeNoChange) {
  const Snapshot snapshot(keyspace, *this);
  const HeapString* held = keyspace.Hold(db.Peek("k"));
  Write(0, "b");
  EXPECT_EQ(held->data()[0], 'a');
  keyspace.Release(held);
  const Snapshot later(keyspace, *this);
  ASSERT_TRUE(db.CopyEntry("k", db, "copy"));
  Write(0, "c");
  EXPECT_EQ(Live("copy")[0], 'b');
  EXPECT_TRUE(Frozen() == original);
}

TEST_F(FrozenStringTest, AWriteThatIsNotAnnouncedGetsACopy) {
  const Snapshot snapshot(keyspace, *this);
  Write(0, "b");
  std::ranges::fill(*db.ResizeString("k", original.size()), 'c');
  EXPECT_TRUE(Frozen() == original);
}

TEST_F(FrozenStringTest, AnUndoNeedsNoCopy) {
  const Snapshot snapshot(keyspace, *this);
  UndoLog log(keyspace);
  Write(7, "b");
  log.Undo();
  EXPECT_TRUE(Frozen() == original && Live() == original);
  EXPECT_EQ(keyspace.retained_bytes(), 0U);
}

TEST_F(FrozenStringTest, AnotherThreadReadsDuringWrites) {
  const Snapshot snapshot(keyspace, *this);
  Write(0, "b");
  std::atomic<size_t> reads = 0;
  std::thread reader([&] {
    for (; reads < 300; ++reads) EXPECT_TRUE(Frozen() == original);
  });
  for (size_t i = 0; i < 300; i = reads.load(std::memory_order_relaxed)) Write(i * i * 50, "b");
  reader.join();
}

}  // namespace
}  // namespace tessera::store
