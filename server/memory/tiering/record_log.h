// Where each record is. This class does no I/O.
//
// Records are appended to the open segment, in memory. A full segment is sealed, and SegmentWriter gives it a slot of
// the file. A segment is free again when its last record has been released or moved. A record, aligned to 8 bytes:
//   u64    XXH3 of the rest. The seed is unique to the segment, so that an older content of the slot counts as damage.
//   u32    ID
//   u32    size of the bytes
//   bytes
// Loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/memory/tiering/value_file.h"
#include "server/store/disk_value.h"

namespace tessera::tiering {

using store::RecordId;

// A larger value has several records, so that little is wasted at the end of a segment. This fits a size
// class of the allocator.
inline constexpr size_t kRecordBytesMax = (128 << 10) - 1;
inline constexpr size_t kRecordHeaderBytes = 16;
inline constexpr RecordId kNoRecord = UINT32_MAX;
inline constexpr uint32_t kSegmentsMax = 1 << 23;

// The size of a record with its header and padding.
uint32_t SpaceFor(size_t bytes);

struct Record {
  RecordId id;
  std::string_view bytes;
};
// The record at the start of `input`, or nothing if it is damaged. Any thread.
std::optional<Record> ParseRecord(std::string_view input, uint64_t seed);

class RecordLog {
 public:
  struct Segment {
    uint64_t seed = 0;
    uint32_t used_bytes = 0, live_bytes = 0;
    uint32_t pins = 0;             // it is open, waits to be written, or is being read
    std::optional<uint32_t> slot;  // when it has been written
    SegmentBuffer buffer;          // until then
    int64_t rests_until_ms = 0;    // for SegmentWriter
  };
  struct Location {
    uint32_t segment, offset, bytes;  // the offset of the header; the size without it
  };

  explicit RecordLog(uint64_t seed) : next_seed_(seed) {}

  // The caller holds the new record.
  RecordId Append(std::string_view bytes);
  void Hold(RecordId id);
  // Returns true if the record is gone.
  bool Release(RecordId id);
  Location Find(RecordId id) const;
  // Appends the record at this place again, unless it is dead or damaged. Returns the offset of the next one.
  size_t Move(uint32_t segment, const char* content, size_t offset);

  uint64_t live_bytes() const { return live_bytes_; }  // with headers
  bool has_ids() const;

  // ---- segments
  std::deque<Segment>& segments() { return segments_; }
  void Pin(uint32_t segment) { ++segments_[segment].pins; }
  void Unpin(uint32_t segment);
  void Seal();
  const std::deque<uint32_t>& sealed() const { return sealed_; }
  void OnFirstSealedWritten(uint32_t slot);
  // The slots of the segments that have become free since the last call.
  std::vector<uint32_t> TakeFreedSlots();

 private:
  // A free entry has no holders. Its segment and offset are the upper and the lower half of the next free ID.
  struct Entry {
    uint64_t segment : 23, offset_in_words : 18, bytes : 18, holders : 5;
  };
  static_assert(sizeof(Entry) == 8);

  void Open();
  void Write(RecordId id, std::string_view bytes);
  void Uncount(const Location& location);
  void FreeIfUnused(uint32_t segment);

  std::deque<Entry> entries_;  // by ID
  std::unordered_map<RecordId, uint64_t> further_holders_;
  RecordId first_free_ = kNoRecord;
  uint64_t records_ = 0, live_bytes_ = 0, next_seed_;

  std::deque<Segment> segments_;
  std::optional<uint32_t> open_;
  std::deque<uint32_t> sealed_;
  std::vector<uint32_t> free_segments_, freed_slots_;
  std::vector<SegmentBuffer> spare_buffers_;
};

}  // namespace tessera::tiering
