#include "server/memory/tiering/record_log.h"

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>

namespace tessera::tiering {
namespace {

struct LogWithSlots {
  void WriteAll() {
    for (log.Seal(); !log.sealed().empty(); log.OnFirstSealedWritten(next_slot++)) {
      const RecordLog::Segment& segment = log.segments()[log.sealed().front()];
      slots[next_slot].assign(segment.buffer.get(), segment.used_bytes);
    }
    for (const uint32_t slot : log.TakeFreedSlots()) slots.erase(slot);
  }
  std::string& ContentOf(uint32_t segment) { return slots.at(log.segments()[segment].slot.value()); }
  std::string_view Read(RecordId id) {
    const auto [segment, offset, bytes] = log.Find(id);
    const auto record = ParseRecord(std::string_view(ContentOf(segment)).substr(offset), log.segments()[segment].seed);
    return record && record->id == id ? record->bytes : "damaged";
  }
  void Clean(uint32_t segment) {
    const std::string content = ContentOf(segment);
    log.Pin(segment);
    for (size_t offset = 0; offset < content.size();) offset = log.Move(segment, content.data(), offset);
    log.Unpin(segment);
    WriteAll();
  }

  RecordLog log{1};
  std::map<uint32_t, std::string> slots;
  uint32_t next_slot = 0;
};

TEST(RecordLog, CleaningKeepsEveryRecordThatRandomDamageHasSpared) {
  std::mt19937 random(1);
  LogWithSlots disk;
  std::map<RecordId, std::string> expected;
  for (int round = 0; round < 200; ++round) {
    std::erase_if(expected, [&](const auto& record) { return random() % 3 == 0 && disk.log.Release(record.first); });
    for (int i = 0; i < 20; ++i) {
      const std::string bytes(random() % 40, static_cast<char>(random()));
      ASSERT_TRUE(expected.emplace(disk.log.Append(bytes), bytes).second);
    }
    disk.WriteAll();
    const RecordId hit = std::next(expected.begin(), static_cast<ptrdiff_t>(random() % expected.size()))->first;
    const auto [segment, offset, bytes] = disk.log.Find(hit);
    ++disk.ContentOf(segment)[offset + random() % (kRecordHeaderBytes + bytes)];
    expected[hit] = "damaged";
    disk.Clean(segment);
    for (const auto& [id, text] : expected) {
      ASSERT_EQ(disk.Read(id), text);
      ASSERT_TRUE(text == "damaged" || disk.log.Find(id).segment != segment);
    }
  }
  for (const auto& [id, text] : expected) disk.log.Release(id);
  disk.WriteAll();
  EXPECT_EQ(disk.log.live_bytes(), 0);
  EXPECT_TRUE(disk.slots.empty());
}

TEST(RecordLog, AnOlderContentOfASlotCountsAsDamage) {
  LogWithSlots disk;
  const RecordId id = disk.log.Append("old");
  disk.WriteAll();
  const std::string old_content = disk.slots.at(0);
  disk.log.Release(id);
  ASSERT_EQ(disk.log.Append("new"), id);
  disk.WriteAll();
  disk.slots.at(1) = old_content;
  EXPECT_EQ(disk.Read(id), "damaged");
}

TEST(RecordLog, ARecordMayHaveManyHolders) {
  RecordLog log(1);
  const RecordId id = log.Append("shared");
  for (int i = 0; i < 100; ++i) log.Hold(id);
  for (int i = 0; i < 100; ++i) ASSERT_FALSE(log.Release(id));
  EXPECT_TRUE(log.Release(id));
}

}  // namespace
}  // namespace tessera::tiering
