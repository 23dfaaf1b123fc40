#include "server/store/reclaimer.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/store/keyspace.h"
#include "server/store/list_object.h"

namespace tessera::store {
namespace {

class Weighed : public Object {
 public:
  Weighed(size_t effort, int& alive) : effort_(effort), alive_(alive) { ++alive_; }
  ~Weighed() override { --alive_; }
  Type type() const override { return Type::kHash; }
  std::string_view encoding() const override { return "hashtable"; }
  uint64_t size() const override { return 1; }
  size_t MemoryBytes() const override { return sizeof(*this); }
  std::unique_ptr<Object> Clone() const override { return std::make_unique<Weighed>(effort_, alive_); }
  size_t FreeEffort() const override { return effort_; }

 private:
  size_t effort_;
  int& alive_;
};

class Collector : public Reclaimer {
 public:
  ~Collector() override {
    for (void* block : heap) free(block);
  }
  void Free(std::unique_ptr<Object> object) override { objects.push_back(std::move(object)); }
  void FreeHeap(void* malloced) override { heap.push_back(malloced); }

  std::vector<std::unique_ptr<Object>> objects;
  std::vector<void*> heap;
};

class ReclaimerTest : public testing::Test {
 protected:
  ReclaimerTest() { keyspace_.SetReclaimer(&collector_); }
  ~ReclaimerTest() override { keyspace_.SetReclaimer(nullptr); }
  Database& db() { return keyspace_.db(0); }
  void Put(const char* key, size_t effort) {
    ASSERT_TRUE(db().SetObject(key, std::make_unique<Weighed>(effort, alive_), Expiry::None()));
  }

  int alive_ = 0;
  Collector collector_;
  Keyspace keyspace_{KeyspaceOptions{.databases = 1}};
};

TEST_F(ReclaimerTest, GetsObjectsThatAreDearToFree) {
  Put("large", kReclaimEffortMin + 1);
  EXPECT_TRUE(db().Erase("large"));
  ASSERT_EQ(collector_.objects.size(), 1u);
  EXPECT_EQ(alive_, 1);
  collector_.objects.clear();
  EXPECT_EQ(alive_, 0);
}

TEST_F(ReclaimerTest, DoesNotSeeObjectsThatAreCheapToFree) {
  Put("small", kReclaimEffortMin);
  EXPECT_TRUE(db().Erase("small"));
  EXPECT_TRUE(collector_.objects.empty());
  EXPECT_EQ(alive_, 0);
}

TEST_F(ReclaimerTest, GetsFewElementsOfManyBytes) {
  auto list = std::make_unique<List>(0);
  for (int i = 0; i < 3; ++i) list->Push(List::Side::kTail, std::string(kReclaimBytesMin / 2, 'x'));
  ASSERT_TRUE(db().SetObject("long", std::move(list), Expiry::None()));
  EXPECT_TRUE(db().Erase("long"));
  EXPECT_EQ(collector_.objects.size(), 1u);
}

TEST_F(ReclaimerTest, GetsWhatIsOverwrittenAndFlushed) {
  Put("a", 1000);
  ASSERT_TRUE(db().SetString("a", "short", Expiry::None()));
  EXPECT_EQ(collector_.objects.size(), 1u);
  Put("b", 1000);
  keyspace_.FlushAll();
  while (keyspace_.FreeStep()) {
  }
  EXPECT_EQ(collector_.objects.size(), 2u);
  EXPECT_EQ(alive_, 2);
}

TEST_F(ReclaimerTest, GetsLongStringsAndTheirBytesAreGivenUpAtOnce) {
  ASSERT_TRUE(db().SetString("long", std::string(kReclaimBytesMin * 2, 'x'), Expiry::None()));
  ASSERT_TRUE(db().SetString("shorter", std::string(kReclaimBytesMin / 2, 'x'), Expiry::None()));
  const size_t before = keyspace_.memory().heap_bytes;
  EXPECT_TRUE(db().Erase("long"));
  EXPECT_TRUE(db().Erase("shorter"));
  EXPECT_EQ(collector_.heap.size(), 1u);
  EXPECT_GE(before - keyspace_.memory().heap_bytes, kReclaimBytesMin * 2 + kReclaimBytesMin / 2);
}

TEST(LongStrings, AreSharedByCopiesUntilOneChanges) {
  Keyspace keyspace(KeyspaceOptions{.databases = 2});
  Database& db = keyspace.db(0);
  const std::string text(1 << 20, 'x');
  const auto held_bytes = [&] { return keyspace.memory().heap_bytes; };
  const auto value = [&](Database& from, const char* key) {
    IntScratch scratch;
    return std::string(from.Peek(key).AsString(scratch));
  };
  ASSERT_TRUE(db.SetString("a", text, Expiry::None()));
  const size_t one = held_bytes();
  const HeapString* held = keyspace.Hold(db.Peek("a"));
  ASSERT_NE(held, nullptr);
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(db.CopyEntry("a", keyspace.db(1), "b"));
  EXPECT_EQ(held_bytes(), one);

  auto bytes = db.ResizeString("a", text.size() + 1);
  ASSERT_TRUE(bytes);
  bytes->front() = 'y';
  EXPECT_EQ(value(db, "a").front(), 'y');
  EXPECT_TRUE(value(keyspace.db(1), "b") == text);
  EXPECT_TRUE(db.Erase("a"));
  EXPECT_TRUE(keyspace.db(1).Erase("b"));
  EXPECT_TRUE(std::string_view(held->data(), held->size) == text);
  EXPECT_EQ(held_bytes(), 0u);
  EXPECT_EQ(keyspace.retained_bytes(), one);
  keyspace.Release(held);
  EXPECT_EQ(held_bytes() + keyspace.retained_bytes(), 0u);
}

TEST(Reclaimer, WithoutOneEverythingIsFreedInPlace) {
  int alive = 0;
  Keyspace keyspace(KeyspaceOptions{.databases = 1});
  ASSERT_TRUE(keyspace.db(0).SetObject("large", std::make_unique<Weighed>(1'000'000, alive), Expiry::None()));
  EXPECT_TRUE(keyspace.db(0).Erase("large"));
  EXPECT_EQ(alive, 0);
}

}  // namespace
}  // namespace tessera::store
