#include "server/durability/rdb_records.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "persistence/rdb/rdb_writer.h"

namespace tessera {
namespace {

using RecordKind = persistence::RdbRecord::Kind;

// The parameter: whether a thread may read.
class RdbRecordsTest : public ::testing::TestWithParam<bool> {
 protected:
  static constexpr int kKeys = 60'000;  // some megabytes: a thread begins after the first

  static std::string KeyOf(int i) { return "key:" + std::to_string(i); }
  // Most are short; some fill a batch, and some are more than the thread reads ahead.
  static std::string ValueOf(int i) {
    const size_t bytes = i % 20'000 == 19'999 ? 3 << 20 : i % 1000 == 999 ? 40'000 : 40;
    return std::string(bytes, static_cast<char>('a' + i % 26)) + std::to_string(i);
  }

  RdbRecordsTest() {
    writer.Header({});
    writer.Database(0, kKeys, 0);
    for (int i = 0; i < kKeys; ++i) writer.String({.key = KeyOf(i), .expiry_ms = i}, ValueOf(i));
  }

  void Begin() {
    writer.End();
    records.emplace(config, TypeList(), keyspace, [this](ValueBuilder& values) { return Read(values); }, GetParam());
  }

  const persistence::RdbReader* Read(ValueBuilder& values) {
    constexpr size_t kPieceBytes = 10'000;
    read_elsewhere |= std::this_thread::get_id() != own_thread;
    while (true) {
      const persistence::RdbRead next = reader.Next(&values);
      read_to = reader.offset();
      if (next != persistence::RdbRead::kNeedMore) return next == persistence::RdbRead::kRecord ? &reader : nullptr;
      reader.Feed(std::string_view(image).substr(fed, kPieceBytes));
      fed += kPieceBytes;
    }
  }

  // Null at the end.
  LoadedRecord* NextOf(RecordKind kind) {
    while (!records->ended())
      if (LoadedRecord* const record = records->Next(); record != nullptr && record->kind == kind) return record;
    return nullptr;
  }

  std::string image;
  persistence::RdbWriter writer{&image, {}};
  persistence::RdbReader reader;
  size_t fed = 0;
  std::atomic<uint64_t> read_to = 0;
  const std::thread::id own_thread = std::this_thread::get_id();
  bool read_elsewhere = false;
  config::Config config;
  store::Keyspace keyspace{store::KeyspaceOptions{}};
  std::optional<RdbRecords> records;
};

TEST_P(RdbRecordsTest, ComeWholeAndInOrder) {
  Begin();
  uint64_t end = 0;
  for (int i = 0; i < kKeys; ++i) {
    const LoadedRecord* const record = NextOf(RecordKind::kString);
    ASSERT_NE(record, nullptr) << i;
    ASSERT_EQ(record->key.text(), KeyOf(i));
    ASSERT_EQ(record->key.hash(), keyspace.Prepare(KeyOf(i)).hash());
    ASSERT_EQ(record->entry.expiry_ms, i);
    ASSERT_TRUE(record->value == ValueOf(i)) << i;
    ASSERT_GT(record->end, end);
    end = record->end;
  }
  EXPECT_EQ(NextOf(RecordKind::kString), nullptr);
  EXPECT_EQ(read_elsewhere, GetParam());
}

TEST_P(RdbRecordsTest, BringValuesOrWhatIsWrongWithThem) {
  for (const std::string_view last : {"c", "a"}) {
    writer.BeginSet({.key = last}, 3);
    for (const std::string_view member : {std::string_view("a"), std::string_view("b"), last}) writer.Item(member);
    writer.EndValue();
  }
  Begin();
  const LoadedRecord* record = NextOf(RecordKind::kValue);
  ASSERT_NE(record, nullptr);
  EXPECT_EQ(record->error, "");
  EXPECT_EQ(record->object->size(), 3u);
  record = NextOf(RecordKind::kValue);
  ASSERT_NE(record, nullptr);
  EXPECT_EQ(record->error, "a set member occurs twice");
}

TEST_P(RdbRecordsTest, ReadOnlyALittleAheadAndMayBeGivenUp) {
  Begin();
  uint64_t most_ahead = 0;
  for (int i = 0; i < kKeys / 2; ++i) {
    const LoadedRecord* const record = NextOf(RecordKind::kString);
    ASSERT_NE(record, nullptr);
    most_ahead = std::max(most_ahead, read_to - record->end);
  }
  records.reset();
  EXPECT_LT(most_ahead, 1'200'000u);
  EXPECT_LT(read_to, image.size() - 100'000);
}

INSTANTIATE_TEST_SUITE_P(WithAndWithoutThread, RdbRecordsTest, ::testing::Bool());

}  // namespace
}  // namespace tessera
