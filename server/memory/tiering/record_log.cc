#include "server/memory/tiering/record_log.h"

#include <cstring>
#include <utility>

#include "server/store/check.h"
#include "server/store/hash.h"

namespace tessera::tiering {
namespace {

struct RecordHeader {
  uint64_t checksum;
  RecordId id;
  uint32_t bytes;
};
static_assert(sizeof(RecordHeader) == kRecordHeaderBytes);

constexpr size_t kWordBytes = 8;
constexpr uint64_t kHoldersInEntryMax = 31;
constexpr size_t kSpareBuffersMax = 2;

uint64_t ChecksumOf(const char* record, size_t bytes, uint64_t seed) {
  return store::HashKey(std::string_view(record, kRecordHeaderBytes + bytes).substr(sizeof(uint64_t)), seed);
}

}  // namespace

uint32_t SpaceFor(size_t bytes) {
  return static_cast<uint32_t>((kRecordHeaderBytes + bytes + kWordBytes - 1) / kWordBytes * kWordBytes);
}

std::optional<Record> ParseRecord(std::string_view input, uint64_t seed) {
  RecordHeader header = {};
  if (input.size() < sizeof header) return std::nullopt;
  memcpy(&header, input.data(), sizeof header);
  if (header.bytes > input.size() - sizeof header) return std::nullopt;
  if (header.checksum != ChecksumOf(input.data(), header.bytes, seed)) return std::nullopt;
  return Record{header.id, input.substr(sizeof header, header.bytes)};
}

bool RecordLog::has_ids() const {
  constexpr uint64_t kForOneValue = 1 << 16;
  return records_ + kForOneValue < kNoRecord;
}

RecordId RecordLog::Append(std::string_view bytes) {
  STORE_CHECK(bytes.size() <= kRecordBytesMax);
  RecordId id = first_free_;
  if (id == kNoRecord) {
    id = static_cast<RecordId>(entries_.size());
    entries_.emplace_back();
  } else {
    first_free_ = static_cast<RecordId>(entries_[id].segment) << 16 | entries_[id].offset_in_words;
  }
  ++records_;
  entries_[id].holders = 1;
  Write(id, bytes);
  return id;
}

void RecordLog::Write(RecordId id, std::string_view bytes) {
  const uint32_t space = SpaceFor(bytes.size());
  if (open_ && segments_[*open_].used_bytes + space > kSegmentBytes) Seal();
  if (!open_) Open();
  Segment& segment = segments_[*open_];
  char* record = segment.buffer.get() + segment.used_bytes;
  RecordHeader header = {0, id, static_cast<uint32_t>(bytes.size())};
  memcpy(record, &header, sizeof header);
  bytes.copy(record + sizeof header, bytes.size());
  header.checksum = ChecksumOf(record, bytes.size(), segment.seed);
  memcpy(record, &header, sizeof header);

  entries_[id] = {*open_, segment.used_bytes / kWordBytes, bytes.size(), entries_[id].holders};
  segment.used_bytes += space;
  segment.live_bytes += space;
  live_bytes_ += space;
}

void RecordLog::Hold(RecordId id) {
  Entry& entry = entries_[id];
  STORE_CHECK(entry.holders != 0);
  if (entry.holders < kHoldersInEntryMax) {
    ++entry.holders;
  } else {
    ++further_holders_[id];
  }
}

bool RecordLog::Release(RecordId id) {
  const Location location = Find(id);
  Entry& entry = entries_[id];
  if (entry.holders == kHoldersInEntryMax && further_holders_.contains(id)) {
    if (--further_holders_[id] == 0) further_holders_.erase(id);
    return false;
  }
  if (--entry.holders != 0) return false;
  Uncount(location);
  entry = {.segment = first_free_ >> 16, .offset_in_words = first_free_ & 0xffff};
  first_free_ = id;
  if (--records_ == 0) {
    entries_.clear();
    first_free_ = kNoRecord;
  }
  return true;
}

RecordLog::Location RecordLog::Find(RecordId id) const {
  const Entry entry = entries_[id];
  STORE_CHECK(entry.holders != 0);
  return {static_cast<uint32_t>(entry.segment), static_cast<uint32_t>(entry.offset_in_words * kWordBytes),
          static_cast<uint32_t>(entry.bytes)};
}

size_t RecordLog::Move(uint32_t segment, const char* content, size_t offset) {
  const std::string_view used(content, segments_[segment].used_bytes);
  const auto is_live = [&](size_t at) {
    RecordId id = 0;
    memcpy(&id, content + at + offsetof(RecordHeader, id), sizeof id);
    return id < entries_.size() && entries_[id].holders != 0 && Find(id).segment == segment && Find(id).offset == at;
  };
  const std::optional<Record> record = ParseRecord(used.substr(offset), segments_[segment].seed);
  if (!record) {
    // Its size may be damaged too, so the next live record must be searched.
    for (offset += kWordBytes; offset + kRecordHeaderBytes <= used.size(); offset += kWordBytes)
      if (is_live(offset)) return offset;
    return used.size();
  }
  if (is_live(offset)) {
    Uncount(Find(record->id));
    Write(record->id, record->bytes);
  }
  return offset + SpaceFor(record->bytes.size());
}

void RecordLog::Uncount(const Location& location) {
  segments_[location.segment].live_bytes -= SpaceFor(location.bytes);
  live_bytes_ -= SpaceFor(location.bytes);
  FreeIfUnused(location.segment);
}

void RecordLog::Open() {
  if (free_segments_.empty()) {
    STORE_CHECK(segments_.size() < kSegmentsMax);
    free_segments_.push_back(static_cast<uint32_t>(segments_.size()));
    segments_.emplace_back();
  }
  if (spare_buffers_.empty()) spare_buffers_.push_back(NewSegmentBuffer());
  open_ = free_segments_.back();
  segments_[*open_] = {.seed = next_seed_++, .pins = 1, .buffer = std::move(spare_buffers_.back())};
  free_segments_.pop_back();
  spare_buffers_.pop_back();
}

void RecordLog::Seal() {
  if (open_) sealed_.push_back(*open_);
  open_.reset();
}

void RecordLog::OnFirstSealedWritten(uint32_t slot) {
  const uint32_t number = sealed_.front();
  sealed_.pop_front();
  segments_[number].slot = slot;
  SegmentBuffer buffer = std::move(segments_[number].buffer);
  if (spare_buffers_.size() < kSpareBuffersMax) spare_buffers_.push_back(std::move(buffer));
  Unpin(number);
}

void RecordLog::Unpin(uint32_t segment) {
  --segments_[segment].pins;
  FreeIfUnused(segment);
}

void RecordLog::FreeIfUnused(uint32_t segment) {
  if (segments_[segment].live_bytes != 0 || segments_[segment].pins != 0) return;
  freed_slots_.push_back(segments_[segment].slot.value());
  segments_[segment] = {};
  free_segments_.push_back(segment);
}

std::vector<uint32_t> RecordLog::TakeFreedSlots() { return std::exchange(freed_slots_, {}); }

}  // namespace tessera::tiering
